// Describes the local states that `nestjs_swarm_unsaved_states` counts. It searches for a name only if there are any.
import type { MonitoredNode } from './monitored-node.interface.js';

/** A node's workers whose acknowledged state has too few replicas. */
export interface LackingReplicas {
  readonly count: number;
  /** How many of them have no node that could take another replica. The others are being replicated. */
  readonly unplaced: number;
  /** One of the workers. Absent if none of them is running. */
  readonly name?: string;
}

/** A worker whose save the store has failed. */
export interface FailedSave {
  readonly name: string;
  readonly reason: string;
}

/** Returns the number of local workers whose acknowledged state has too few replicas. */
export function countLacking({ replicaSaver, recovery, spares }: MonitoredNode): number {
  return replicaSaver.lacking + recovery.size + spares.lacking;
}

/** Returns `undefined` if every state has enough replicas. */
export function lackingReplicasOf(parts: MonitoredNode): LackingReplicas | undefined {
  const count = countLacking(parts);
  if (count === 0) return undefined;
  const { replicaSaver } = parts;
  const name = replicaSaver.findLacking();
  return {
    count,
    unplaced: replicaSaver.lacking - replicaSaver.copying,
    ...(name !== undefined && { name }),
  };
}

/** Returns a worker whose save is being retried. During an outage, the cause isn't any one worker, so there is none. */
export function failedSaveOf({
  storeConnection,
  rows,
  host,
  isStored,
}: MonitoredNode): FailedSave | undefined {
  if (!storeConnection?.unsaved || storeConnection.outage !== undefined) return undefined;
  for (const { name, type } of rows.values()) {
    const isWaiting = isStored(type) && host.stateOf(name)?.isSaved === false;
    const reason = isWaiting ? storeConnection.lastErrorOf(name) : undefined;
    if (reason !== undefined) return { name, reason };
  }
  return undefined;
}
