import type { OwnLineage } from './lineage.js';

/** A reply, cast, or publish that could expose unsaved state. */
export interface Outgoing {
  send(): void;
  /** Called instead of `send` if the activation stops before the state is saved. */
  fail(): void;
  /** Returns true while the worker's own code may be waiting for this, as in `save()`, or in a stream that is holding too many items. */
  readonly isAwaited?: (() => boolean) | undefined;
  /** Called before `send` if a timer or listener has left a state that can't be saved, so it was rolled back to the latest revision. */
  rolledBack?(error: unknown): void;
  /** Called before `send` if a replicated state changed in the capture that staged this message. */
  followsChange?(lineage: OwnLineage, revision: number): void;
}
