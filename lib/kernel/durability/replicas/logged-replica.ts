// The replica of a state with collections. Its host sends a full state once, and then deltas, which are appended to
// this node's own copy of the entry log.
import { EntryLog, fullStateOf, type SentState } from '../../../common/entries/index.js';
import { type StateBytes, toStateBytes } from '../../../common/payload/state-bytes.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';

/** One revision of a replica. It shares its log with the next one, so read it before that arrives. */
export class LoggedReplica {
  /** The size that counts toward `maxBackupBytes`. It anticipates the compaction of a wasteful log. */
  readonly length: number;
  readonly head: StateBytes;
  private readonly liveBytes: number;
  private readonly log: EntryLog;

  /** @param base the revision that a delta applies to */
  constructor({ head, records, liveBytes }: SentState, base: LoggedReplica | undefined) {
    this.head = toStateBytes(head);
    this.liveBytes = liveBytes;
    this.log = base?.log ?? new EntryLog();
    this.length = head.length + Math.min(this.log.length + records.length, EntryLog.limitFor(liveBytes));
  }

  /**
   * Adds the records that this revision was sent with. Call it once it's known to fit.
   *
   * @throws TypeError if they're corrupt
   */
  append(records: Uint8Array, runtime: Runtime): void {
    this.log.append(records);
    if (this.log.isWasteful(this.liveBytes)) this.log.compact(runtime);
  }

  fullState(maxBytes: number): StateBytes {
    return fullStateOf({ head: this.head, records: this.log.records, liveBytes: this.liveBytes }, maxBytes);
  }
}
