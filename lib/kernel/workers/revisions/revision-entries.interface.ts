import type { SavedEntries } from '../../../common/entries/index.js';
import type { StateBytes } from '../../../common/payload/state-bytes.js';

/** The entries that belong to each revision of a state with collections. Implemented by `WorkerCollections`. */
export interface RevisionEntries {
  /** The entries of the latest revision. */
  readonly log: SavedEntries;
  /** See `DurableState.foundPosition`. */
  readonly foundPosition: number | undefined;
  /** The size of the log after a compaction. */
  readonly liveBytes: number;
  /** The limit for the whole state. */
  readonly maxBytes: number;
  /** Appends the changes since the latest revision to the log. */
  commit(): void;
  revisionAdded(revision: number): void;
  /** Called when every revision up to this one is saved. */
  revisionSaved(revision: number, isLatest: boolean): void;
  /** Returns the plain form of the latest revision, given its head. */
  plainForm(head: StateBytes): StateBytes;
}
