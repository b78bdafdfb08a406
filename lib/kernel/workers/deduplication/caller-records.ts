// The outcomes of the calls from one process to one worker, for as long as that process may retry them. Every
// attempt names the oldest call that its sender still waits for, so a busy caller has about as many records as
// it has calls in flight.
//
// Records expire by the monotonic clock. Their saved expiry time is from another node's wall clock, so an activation
// that restores them assumes that their calls have only just been made.
import type { NodeId } from '../../../protocol/node-info.js';
import {
  corruptRecords,
  RecordReader,
  RECORDS_VERSION,
  sized,
  sizedName,
} from '../revisions/record-format.js';

/** How long an outcome is kept after its call's deadline. */
const KEEP_OUTCOMES_S = 5;
/**
 * How long the worker then still rejects the caller's old attempts. One can arrive that late if it was waiting
 * in a suspended process.
 */
const REJECT_ATTEMPTS_S = 10 * 60;
/** The longest timeout that restored records are assumed to have, unless they say otherwise. */
const USUAL_TIMEOUT_MS = 60_000;
/** The number of callers that a sleeping worker remembers, however old they look. */
const RECENT_CALLERS = 8;
/** The node of the entries that save a timeout. See `timeoutEntryOf`. */
export const NO_NODE = '';

interface CallRecord {
  readonly sequence: number;
  /** The saved form of the sequence number and the outcome. */
  readonly entry: string;
}

export class CallerRecords {
  /** True if a message from the caller's node has been handled since the state was last captured. */
  isTouched = false;
  /** True once a revision has included this caller. A caller that only reads is never saved. */
  isSaved = false;
  /** The total length of all entries. */
  size = 0;
  /** The records in the order in which their calls were handled. */
  private records: CallRecord[] = [];
  /** The number of leading records that are part of the worker's revisions. */
  private savedCount = 0;
  /** The entries of those records. */
  private savedEntries = '';
  /** The number of leading records that a rollback of the state doesn't affect. */
  private capturedCount = 0;
  /** Calls with a lower sequence number have settled, so none of their attempts may run. */
  private oldestPending = 0;
  private highest = -1;
  /** When the outcomes expire, in seconds since the Unix epoch. It's saved for later activations. */
  private expiresAt = 0;
  /** The monotonic time of `expiresAt`. For restored records, it's only right if the wall clocks agree. */
  private deadline = -Infinity;
  /** The monotonic time by which the restored calls have timed out, whatever the wall clocks say. */
  private restoredUntil = -Infinity;

  constructor(
    readonly node: NodeId,
    readonly process: number,
  ) {}

  static read(reader: RecordReader): CallerRecords {
    const caller = new CallerRecords(reader.name(), reader.number());
    caller.oldestPending = reader.number();
    caller.expiresAt = reader.number();
    for (const calls = new RecordReader(reader.text()); !calls.isDone;)
      caller.add(calls.number(), calls.text());
    caller.save();
    caller.captured();
    // Even without records, the caller's `oldestPending` rejects attempts that waited in a paused node.
    caller.isSaved = true;
    return caller;
  }

  /** Adds the same caller's records from another activation, whose changes were merged into this one's. */
  merge(other: CallerRecords): void {
    for (const { sequence } of other.records)
      if (this.find(sequence) === undefined) this.add(sequence, other.find(sequence)!);
    this.acknowledge(other.oldestPending);
    this.expiresAt = Math.max(this.expiresAt, other.expiresAt);
    this.deadline = Math.max(this.deadline, other.deadline);
    this.restoredUntil = Math.max(this.restoredUntil, other.restoredUntil);
    this.save();
    this.isSaved = true;
  }

  /** The saved form of this caller. */
  get text(): string {
    return `${sizedName(this.node)}${this.process},${this.oldestPending},${this.expiresAt},${sized(this.savedEntries)}`;
  }

  /** The monotonic time at which `expire` next has something to do. */
  get nextExpiry(): number {
    const keptUntil = Math.max(this.deadline, this.restoredUntil);
    return keptUntil + (this.records.length > 0 ? 0 : REJECT_ATTEMPTS_S * 1_000);
  }

  /** True if the caller no longer waits for this call, whose record may be gone. */
  hasSettled(sequence: number): boolean {
    return sequence < this.oldestPending;
  }

  /** Returns a call's encoded outcome, or `undefined` if the call has no record. */
  find(sequence: number): string | undefined {
    if (sequence > this.highest) return undefined;
    const record = this.records.find((one) => one.sequence === sequence);
    if (!record) return undefined;
    const reader = new RecordReader(record.entry);
    reader.number();
    return reader.text();
  }

  /** Adds a record in memory. It becomes part of the revisions with the next `save()`. */
  add(sequence: number, outcome: string): void {
    const entry = `${sequence},${sized(outcome)}`;
    // `push` would reserve room for 16 more, and an idle worker has only one.
    if (this.records.length === 0) this.records = [{ sequence, entry }];
    else this.records.push({ sequence, entry });
    this.size += entry.length;
    this.highest = Math.max(this.highest, sequence);
  }

  /** Removes a call's record, so that `add` can replace it. */
  remove(sequence: number): void {
    const { records } = this;
    const index = records.findIndex((one) => one.sequence === sequence);
    if (index < 0) return;
    this.size -= records.splice(index, 1)[0]!.entry.length;
    if (index < this.capturedCount) this.capturedCount--;
    if (index >= this.savedCount) return;
    this.savedEntries = records
      .slice(0, --this.savedCount)
      .map(({ entry }) => entry)
      .join('');
  }

  /** Keeps the outcomes for a call that has just been handled. */
  keepFor(timeoutMs: number, now: number, wallClock: number): void {
    this.expiresAt = Math.max(this.expiresAt, Math.ceil((wallClock + timeoutMs) / 1_000) + KEEP_OUTCOMES_S);
    this.deadline = Math.max(this.deadline, now + timeoutMs + KEEP_OUTCOMES_S * 1_000);
  }

  /** Starts the time of records that were just read. No call of theirs had a longer timeout than `timeoutMs`. */
  keepRestored(timeoutMs: number, now: number, wallClock: number): void {
    this.restoredUntil = now + timeoutMs + KEEP_OUTCOMES_S * 1_000;
    this.deadline = now + this.expiresAt * 1_000 - wallClock;
  }

  /** Drops the records of the calls before `oldestPending`, because the caller no longer waits for them. */
  acknowledge(oldestPending: number): void {
    if (oldestPending <= this.oldestPending) return;
    this.oldestPending = oldestPending;
    const { records } = this;
    let count = 0;
    let savedLength = 0;
    // A record that is out of order stays until those before it are dropped.
    for (; count < records.length && records[count]!.sequence < oldestPending; count++) {
      const { length } = records[count]!.entry;
      this.size -= length;
      if (count < this.savedCount) savedLength += length;
    }
    if (count === 1) records.shift();
    else if (count > 0) records.splice(0, count);
    this.savedEntries = this.savedEntries.slice(savedLength);
    this.savedCount = Math.max(0, this.savedCount - count);
    this.capturedCount = Math.max(0, this.capturedCount - count);
  }

  /** Makes all records part of the worker's revisions. */
  save(): void {
    const { records } = this;
    this.isSaved ||= records.length > 0;
    for (; this.savedCount < records.length; this.savedCount++)
      this.savedEntries += records[this.savedCount]!.entry;
  }

  captured(): void {
    this.capturedCount = this.records.length;
  }

  /** Drops the records of the calls whose changes were rolled back. */
  rollBack(): void {
    for (const { entry } of this.records.splice(this.capturedCount)) this.size -= entry.length;
  }

  /**
   * Drops the outcomes once all of their deadlines have passed. Their calls then count as settled, so they can't run
   * again. Returns true if the caller can be forgotten.
   */
  expire(now: number): boolean {
    const keptUntil = Math.max(this.deadline, this.restoredUntil);
    if (now >= keptUntil) this.acknowledge(this.highest + 1);
    return now >= keptUntil + REJECT_ATTEMPTS_S * 1_000;
  }

  /**
   * Expires what the wall clock says has expired, for a worker that may never stay awake long enough for `expire`.
   * A wrong clock can then fail a retry. To run one twice, it must also outdate its caller by `RECENT_CALLERS` others.
   * Returns the callers to keep.
   */
  static beforeSleep(callers: readonly CallerRecords[], now: number): CallerRecords[] {
    for (const caller of callers) if (now >= caller.deadline) caller.acknowledge(caller.highest + 1);
    const recent = callers
      .flatMap(({ node, deadline }) => (node === NO_NODE ? [] : [deadline]))
      .sort((one, other) => other - one);
    const before = Math.min(now, recent[RECENT_CALLERS - 1] ?? -Infinity) - REJECT_ATTEMPTS_S * 1_000;
    return callers.filter(({ deadline, isTouched }) => isTouched || deadline > before);
  }
}

/**
 * Returns the `process` of the entry that saves a long timeout, or `undefined` if the timeout needs none. The saved
 * form has no place for a duration, so it's saved as a caller without a node, which every release keeps and expires.
 */
export function timeoutEntryOf(timeoutMs: number): number | undefined {
  // Rounding keeps the number of entries small.
  return timeoutMs > USUAL_TIMEOUT_MS ? 2 ** Math.ceil(Math.log2(timeoutMs)) : undefined;
}

/** Reads the callers of saved records, and starts their time. */
export function readCallers(reader: RecordReader, now: number, wallClock: number): CallerRecords[] {
  if (reader.number() !== RECORDS_VERSION) throw corruptRecords();
  const callers: CallerRecords[] = [];
  for (let count = reader.number(); count > 0; count--) callers.push(CallerRecords.read(reader));
  const timeoutMs = callers.reduce(
    (longest, { node, process }) => (node === NO_NODE ? Math.max(longest, process) : longest),
    USUAL_TIMEOUT_MS,
  );
  for (const caller of callers) caller.keepRestored(timeoutMs, now, wallClock);
  return callers;
}
