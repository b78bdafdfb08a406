// Formats a worker's serialized state for the dashboard. Unlike JSON, the text shows Maps, Sets, and bigints.
import { inspect } from 'node:util';
import { messageOf } from '../../common/errors/thrown.js';
import { bytesOf, type StateBytes } from '../../common/payload/state-bytes.js';
import { asStateObject, REMINDERS } from '../../stores/index.js';
import { decodeStored } from '../../stores/json/readable-payload.js';
import {
  CLIENT_KEYS,
  COLLECTIONS,
  JOURNALS,
  KEYS,
  RECORDS,
  summaryOf,
  VERSION,
} from '../../common/entries/index.js';

/** The size of the largest state that is formatted. An open page asks every second, and decoding blocks the node. */
const MAX_STATE_BYTES = 256 * 1024;
const MAX_TEXT_LENGTH = 64 * 1024;
const FORMAT = { depth: 12, maxArrayLength: 100, maxStringLength: 2_000, breakLength: 80 };

/** A worker's state fields as text, or the reason why they can't be shown. `text` is `null` if there are none. */
export type StateText = { readonly text: string | null } | { readonly fault: string };

/** Formats the state that `read` returns. Long collections, strings, and results are truncated. */
export function stateTextOf(read: (maxBytes: number) => StateBytes | undefined): StateText {
  try {
    const bytes = read(MAX_STATE_BYTES);
    if (bytes === undefined) return { text: null };
    if (bytes.length > MAX_STATE_BYTES) return { fault: `it is larger than ${MAX_STATE_BYTES / 1024} KiB` };
    const state = asStateObject(decodeStored(bytesOf(bytes)));
    const fields = { ...state, ...placeholdersOf(state) };
    for (const key of [REMINDERS, RECORDS, KEYS, CLIENT_KEYS, COLLECTIONS, JOURNALS, VERSION])
      Reflect.deleteProperty(fields, key);
    if (Object.keys(fields).length === 0) return { text: null };
    const text = inspect(fields, FORMAT);
    return {
      text: text.length > MAX_TEXT_LENGTH ? `${text.slice(0, MAX_TEXT_LENGTH)}\n... truncated` : text,
    };
  } catch (error) {
    return { fault: messageOf(error) };
  }
}

/** Stands in for the collections of a head, whose entries are too large to show or weren't loaded. */
function placeholdersOf(head: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const collections = Object.entries(summaryOf(head)?.fields ?? {}).map(([name, { kind, size }]) => {
    const text = `${kind === 'map' ? 'SwarmMap' : 'SwarmList'}(${size})`;
    return [name, { [inspect.custom]: () => text }] as const;
  });
  return Object.fromEntries(collections);
}
