// The state of a worker that couldn't restart on this node (guarantee P9). It's replicated like the state of a running
// worker that never changes, so it outlives the nodes that had it.
import { forOlderReleases } from '../../../common/entries/index.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import type { SavedStateSource } from '../../workers/state/durable-state.js';
import type { FoundReplica } from './found-replicas.js';

/** What it takes to replicate a state. */
export type ReplicatedState = Pick<
  SavedStateSource,
  | 'revision'
  | 'byteLength'
  | 'entries'
  | 'lineage'
  | 'isSaved'
  | 'isRejected'
  | 'replicaBytes'
  | 'deltaBytes'
  | 'markSaved'
>;

/** @param confirmed called whenever the state's replicas may have caught up */
export function parkedState(
  codec: PayloadCodec,
  { revision, state }: FoundReplica,
  confirmed: () => void,
): ReplicatedState {
  return {
    revision,
    byteLength: state.length,
    entries: undefined,
    lineage: undefined,
    isSaved: true,
    isRejected: false,
    replicaBytes: (_, receiver) =>
      receiver?.takesEntries === false ? forOlderReleases(codec, state) : state,
    deltaBytes: () => undefined,
    markSaved: confirmed,
  };
}
