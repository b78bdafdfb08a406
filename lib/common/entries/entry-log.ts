// The entry log holds a worker's collections in their saved form: an append-only buffer with a record for each
// change. The host and each replica node have their own copy, and compact it independently.
//
// Written bytes never change, because growing and compacting both switch to a new buffer. A view of the log is
// therefore a snapshot, which stays valid for as long as a save takes.
import { Buffer } from 'node:buffer';
import type { StateBytes } from '../payload/state-bytes.js';
import type { Runtime } from '../runtime/runtime.interface.js';
import { runInSlices, type Steps } from '../runtime/steps.js';
import {
  checkRecords,
  compacted,
  type Entry,
  recordBytesOf,
  varintBytes,
  writeBytes,
  writeRecord,
  writeVarint,
} from './entry-records.js';

const EMPTY = Buffer.alloc(0);
const MAX_GROWTH = 1.5;
/** Keeps a small log from being compacted after every few changes. */
const SLACK_BYTES = 64 * 1024;

/** An entry log as seen by the code that saves it. */
export interface SavedEntries {
  /** Marks the end of the log. Compaction doesn't change it. */
  readonly position: number;
  /** The records of all entries. */
  readonly records: Uint8Array;
  /** Returns the records after an earlier `position`, or `undefined` if they have been compacted. */
  since(position: number): Uint8Array | undefined;
}

export class EntryLog implements SavedEntries {
  position = 0;
  /** The size of the records, including those that later ones have replaced. */
  length = 0;
  private buffer: Buffer = EMPTY;
  private compactedTo = 0;
  private isCompacting = false;

  /** Returns the length from which a log with this many bytes of live records is compacted. */
  static limitFor(liveBytes: number): number {
    return Math.ceil(liveBytes * MAX_GROWTH) + SLACK_BYTES;
  }

  get records(): Uint8Array {
    return this.buffer.subarray(0, this.length);
  }

  since(position: number): Uint8Array | undefined {
    return position < this.compactedTo
      ? undefined
      : this.buffer.subarray(this.offsetOf(position), this.length);
  }

  /** Adds an entry, or replaces the one with the same ID. */
  put(entry: Entry<StateBytes>): void {
    const offset = this.extend(recordBytesOf(entry));
    writeRecord(this.buffer, offset, entry);
  }

  delete(id: number): void {
    const offset = this.extend(varintBytes(id) + 1);
    this.buffer[writeVarint(this.buffer, offset, id)] = 0;
  }

  /**
   * Copies records from another log.
   *
   * @throws TypeError if they're corrupt
   */
  append(records: Uint8Array): void {
    checkRecords(records);
    const offset = this.extend(records.length);
    writeBytes(this.buffer, offset, records);
  }

  /** True if the log should be compacted, given the size of its live records. */
  isWasteful(liveBytes: number): boolean {
    return !this.isCompacting && this.length > EntryLog.limitFor(liveBytes);
  }

  /** Drops the replaced and deleted records before a position, in time slices. The log can be used meanwhile. */
  compact(runtime: Runtime, position = this.position): void {
    if (!this.isCompacting && position > this.compactedTo)
      void runInSlices(runtime, this.compaction(position));
  }

  private *compaction(position: number): Steps<void> {
    this.isCompacting = true;
    const { buffer, length } = yield* compacted(
      this.buffer.subarray(0, this.offsetOf(position)),
      capacityFor,
    );
    const later = this.since(position)!;
    this.buffer = buffer;
    this.length = length;
    this.position = this.compactedTo = position;
    const offset = this.extend(later.length);
    writeBytes(this.buffer, offset, later);
    this.isCompacting = false;
  }

  private offsetOf(position: number): number {
    return this.length - (this.position - position);
  }

  /** Adds room for a record, and returns its offset. It may replace `buffer`. */
  private extend(bytes: number): number {
    const { buffer, length } = this;
    if (length + bytes > buffer.length) {
      this.buffer = Buffer.allocUnsafeSlow(capacityFor(length + bytes));
      buffer.copy(this.buffer, 0, 0, length);
    }
    this.length += bytes;
    this.position += bytes;
    return length;
  }
}

function capacityFor(length: number): number {
  return Math.ceil(length * MAX_GROWTH) + 64;
}
