import type { OwnLineage } from './lineage.js';

/** A reply, cast, or publish that could expose unsaved state. */
export interface Outgoing {
  send(): void;
  /** Called instead of `send` if the activation stops before the state is saved. */
  fail(): void;
  /** Returns true while the worker's own code may be waiting for this, as in `save()`, or in a stream that is holding too many items. */
  readonly isAwaited?: (() => boolean) | undefined;
  /**
   * Called before `send` if serialization failed and the state was rolled back.
   *
   * @param batchSize the number of handlers whose changes were serialized together. Any of them may have
   * caused the error.
   */
  rolledBack?(error: unknown, batchSize: number): void;
  /** Called before `send` if a replicated state changed in the capture that staged this message. */
  followsChange?(lineage: OwnLineage, revision: number): void;
}
