// Converts between the records of an entry log and the readable entries of a store.
import { changesOf, type EntryLog } from '../../common/entries/index.js';
import { PayloadTag } from '../../common/payload/payload-tag.js';
import type { Steps } from '../../common/runtime/steps.js';
import { fromReadable, toReadable } from './readable-payload.js';
import { type EntryChanges, RowFormat, type StoreEntry } from '../backend/store-backend.js';

/** On its own, `undefined` is encoded as no bytes, but an entry's value is never empty. */
const UNDEFINED = Uint8Array.of(PayloadTag.Undefined);

/** The changes that convert a row to the plain format. */
export const NO_ENTRIES: EntryChanges = {
  format: RowFormat.plain,
  replacesAll: true,
  written: [],
  deleted: [],
};

/** @param replacesAll true if `records` is a whole log, rather than its latest part */
export function* entryChangesOf(records: Uint8Array, replacesAll: boolean): Steps<EntryChanges> {
  const { entries, deletedIds } = yield* changesOf(records);
  const written: StoreEntry[] = [];
  for (const { id, field, key, value } of entries) {
    written.push({ id, field, key: key ? toReadable(key) : null, value: toReadable(value) });
    yield;
  }
  return { format: RowFormat.entries, replacesAll, written, deleted: replacesAll ? [] : deletedIds };
}

/** @throws TypeError if an entry's ID is invalid, which happens if it was edited by hand */
export function* addEntries(log: EntryLog, entries: readonly StoreEntry[]): Steps<void> {
  for (const { id, field, key, value } of entries) {
    if (!Number.isSafeInteger(id) || id < 0)
      throw new TypeError(`one of its stored entries has the invalid ID ${id}`);
    const bytes = fromReadable(value);
    log.put({
      id,
      field,
      key: key === null ? undefined : fromReadable(key),
      value: bytes.length > 0 ? bytes : UNDEFINED,
    });
    yield;
  }
}
