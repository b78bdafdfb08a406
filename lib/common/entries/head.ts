// A state with collections has two parts: the entry log, and the head, which is an encoded state object with
// everything else. The head describes the collections, so that a change to them changes it too, and so that missing
// entries are noticed.

/** The key of the `CollectionsSummary` in a head. A state has this key if and only if it has an entry log. */
export const COLLECTIONS = '@swarm.collections';

/** The key that holds the call records in an encoded state. Its value is a `Buffer`. */
export const RECORDS = '@swarm.calls';

/**
 * The field name of the entries that hold idempotency keys, and the key of their number in a head. Each value is a
 * `Buffer` with the text that would otherwise follow the call records.
 */
export const KEYS = '@swarm.keys';

/** The name of the collection that holds the long journals of tasks. It's a map, and no class declares it. */
export const JOURNALS = '@swarm.journals';

export type CollectionKind = 'map' | 'list';

export interface CollectionsSummary {
  /** The number of writes so far. It's at least the highest ID of any entry that these collections have had. */
  readonly changes: number;
  /** The collections by the saved names of their fields. */
  readonly fields: Readonly<Record<string, { readonly kind: CollectionKind; readonly size: number }>>;
}

/**
 * Returns the summary in a decoded head, or `undefined` if the state has no collections.
 *
 * @throws TypeError if it's malformed, which happens if a row was edited by hand
 */
export function summaryOf(head: Readonly<Record<string, unknown>>): CollectionsSummary | undefined {
  const summary = head[COLLECTIONS] as Partial<CollectionsSummary> | null | undefined;
  if (summary === undefined) return undefined;
  const fields: unknown = summary?.fields;
  if (
    isCount(summary?.changes) &&
    typeof fields === 'object' &&
    fields &&
    Object.values(fields).every(isField)
  )
    return summary as CollectionsSummary;
  throw new TypeError(`"${COLLECTIONS}" in its saved state is corrupt`);
}

function isField(field: { readonly kind?: unknown; readonly size?: unknown } | null): boolean {
  return (field?.kind === 'map' || field?.kind === 'list') && isCount(field.size);
}

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Returns how much longer a start, a move, or a statement may take because of these entries. */
export function extraTimeMs(entries: number, bytes: number): number {
  return Math.floor(Math.max(entries / 10, bytes / 5_000));
}
