// Reads a sleeping worker's newest entries from the store, and formats its state.
import { keepLatest } from '../common/collections/keep-latest.js';
import { KEYS, summaryOf } from '../common/entries/index.js';
import { messageOf } from '../common/errors/thrown.js';
import type { Runtime } from '../common/runtime/runtime.interface.js';
import type { StoredDetails, StoredWorkers } from '../kernel/durability/store/stored-workers.js';
import type { StateText } from '../kernel/monitoring/state-text.interface.js';
import { type ShownEntry, stateTextOf } from '../kernel/monitoring/state-text.js';
import { asStateObject, RowFormat, type StoreEntry } from '../stores/index.js';
import { decodeStored, fromReadable } from '../stores/json/readable-payload.js';
import { sumOf } from './swarm-picture.js';

/** Stores read only forward, so of a larger state, we read the entries that this many last writes have added. */
const MAX_ENTRIES = 2_000;
/** An open page asks every second. An entry that was edited by hand doesn't change its row. */
const CACHE_MS = 10_000;
const MAX_CACHED = 16;

export class SleepingState {
  private readonly cache = new Map<string, { readonly at: number; readonly content: Promise<StateText> }>();

  constructor(private readonly runtime: Runtime) {}

  async of(stored: StoredWorkers, row: StoredDetails): Promise<StateText> {
    if (row.format !== RowFormat.entries || row.state === null) return contentOf(row, []);
    const [key, at] = [`${row.fence} ${row.revision} ${row.name}`, this.runtime.now()];
    const cached = this.cache.get(key);
    if (cached && at - cached.at < CACHE_MS) return cached.content;
    const content = newestEntries(stored, row).then(
      (entries) => contentOf(row, entries),
      (error: unknown) => ({ fault: messageOf(error) }),
    );
    keepLatest(this.cache, key, { at, content }, MAX_CACHED);
    return content;
  }
}

async function newestEntries(stored: StoredWorkers, row: StoredDetails): Promise<StoreEntry[]> {
  const head = asStateObject(decodeStored(fromReadable(row.state!)));
  const { changes = 0, fields = {} } = summaryOf(head) ?? {};
  const count = sumOf(Object.values(fields).map(({ size }) => size));
  if (count === 0) return [];
  return stored.entries(
    row,
    count + Number(head[KEYS] ?? 0) > MAX_ENTRIES ? changes - MAX_ENTRIES : undefined,
  );
}

function contentOf({ state, reminders }: StoredDetails, entries: readonly StoreEntry[]): StateText {
  const entriesOf = (field: string) =>
    entries
      .filter((one) => one.field === field)
      .slice(-MAX_ENTRIES)
      .map(shown);
  return stateTextOf(() => (state === null ? undefined : fromReadable(state)), entriesOf, reminders);
}

function shown({ key, value }: StoreEntry): ShownEntry {
  return { key: key && decodeStored(fromReadable(key)), bytes: fromReadable(value), size: value.length };
}
