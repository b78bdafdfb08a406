// Maps entries to and from the fields of a worker's Redis hash. The entry with ID 7 is the field `#7`, and its value is a JSON object
// such as `{"field":"members","key":"ann","value":{"posts":3}}`.
import type { EntryPage, StoreEntry } from '../backend/store-backend.js';

export function fieldOfId(id: number): string {
  return `#${id}`;
}

/** Returns the hash fields and their values on alternating lines. Compact JSON has no line breaks. */
export function entryLinesOf(entries: readonly StoreEntry[]): string {
  return entries
    .map(
      ({ id, field, key, value }) =>
        `${fieldOfId(id)}\n{"field":${JSON.stringify(field)},${key === null ? '' : `"key":${key},`}"value":${value}}`,
    )
    .join('\n');
}

/** Converts the reply of HSCAN. An empty reply means that the request was refused. */
export function entryPageOf(reply: readonly unknown[]): EntryPage | undefined {
  if (reply.length === 0) return undefined;
  const [cursor, values] = reply as [string, string[]];
  const entries: StoreEntry[] = [];
  for (let at = 0; at < values.length; at += 2)
    entries.push(entryOf(Number(values[at]!.slice(1)), values[at + 1]!));
  return { entries, cursor: cursor === '0' ? undefined : cursor };
}

/** Corrupt text yields an entry of no collection, so that only its worker fails to start. */
function entryOf(id: number, text: string): StoreEntry {
  try {
    const { field, key = null, value = null } = JSON.parse(text) as Record<string, unknown>;
    return {
      id,
      field: String(field),
      key: key === null ? null : JSON.stringify(key),
      value: JSON.stringify(value),
    };
  } catch {
    return { id, field: '', key: null, value: text };
  }
}
