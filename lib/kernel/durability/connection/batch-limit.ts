// Limits the size of a queue's statements to what the database has recently handled well within the timeout.
//
// Sizes are in bytes, and include the expected reply. A small request counts as `ROW_BYTES`, so one number limits rows and bytes.
import { MAX_BATCH_BYTES, MAX_BATCH_NAMES } from '../../../stores/index.js';

const ROW_BYTES = Math.floor(MAX_BATCH_BYTES / MAX_BATCH_NAMES);
/** How long a statement should take at most. A call may have to wait for two within its default timeout. */
const TARGET_MS = 2_000;
const MAX_GROWTH = 4;
const SHRINKAGE = 8;
/** Only a failure lowers the limit further, because a database may be slow whatever the size of a statement. */
const MIN_SLOW_BYTES = MAX_BATCH_BYTES / SHRINKAGE;
/** How many states a statement reads while nothing is known about their size. */
const FIRST_STATES = 16;
/** How long the size of a reply predicts that of the next. */
const SAMPLE_MS = 1_000;

export class BatchLimit {
  /** The maximum size of a statement, unless it has only one request. */
  bytes = MAX_BATCH_BYTES;
  private replyBytes = 0;
  /** The number of states that recent replies justify reading at once, until `sampleEndsAt`. */
  private states = FIRST_STATES;
  private sampleEndsAt = -Infinity;

  /** @param readsStates true if the replies contain states, whose size is unknown in advance */
  constructor(private readonly readsStates: boolean) {}

  maxRequests(now: number): number {
    if (!this.readsStates) return MAX_BATCH_NAMES;
    return now < this.sampleEndsAt ? this.states : FIRST_STATES;
  }

  sizeOf(requestBytes: number): number {
    return Math.max(ROW_BYTES, requestBytes + this.replyBytes);
  }

  succeeded(size: number, durationMs: number): void {
    const fitting = size * Math.min(TARGET_MS / durationMs, MAX_GROWTH);
    const kept = durationMs > TARGET_MS ? Math.min(this.bytes, MIN_SLOW_BYTES) : this.bytes;
    this.bytes = Math.min(Math.max(fitting, kept), MAX_BATCH_BYTES);
  }

  failed(size: number): void {
    this.bytes = Math.min(this.bytes, size / SHRINKAGE);
  }

  statesRead(count: number, bytes: number, now: number): void {
    // One statement with small states mustn't erase what is known about the large ones around it.
    this.replyBytes = Math.max(bytes / count, this.replyBytes / 2);
    if (2 * count < this.maxRequests(now)) return;
    this.states = 2 * count;
    this.sampleEndsAt = now + SAMPLE_MS;
  }
}
