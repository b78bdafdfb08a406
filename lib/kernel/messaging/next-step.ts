// Decides what happens to a message, given its worker's row. It changes nothing, so `Router` can ask again at any time.
import { NoNodeAvailableError, type SwarmError, WorkerTypeMismatchError } from '../../common/errors/index.js';
import type { NodeId } from '../../protocol/node-info.js';
import { blockedError } from '../registry/blocked-worker.js';
import type { RegistryCompleteness } from '../registry/registry-completeness.js';
import type { RegistryIndex } from '../registry/registry-index.js';
import type { Row } from '../registry/row.js';
import type { Tombstones } from '../registry/tombstones.js';
import { NotHandledError } from '../workers/api/not-handled.error.js';
import type { Message } from '../workers/mailbox/message.js';
import { otherRegistrationError } from './retried-call.js';

/** What a node knows besides a worker's row. */
export interface RoutingView {
  readonly self: NodeId;
  readonly index: RegistryIndex;
  readonly tombstones: Pick<Tombstones, 'has'>;
  readonly completeness: Pick<RegistryCompleteness, 'isComplete'>;
  /** True if the row's node is reachable and either runs the worker or forwards its messages. */
  isReachable(row: Row): boolean;
  /** True if some node can currently host the worker, so messages can wait for it to start. */
  isPlaceable(row: Row): boolean;
  /** True if a worker that is moving to this node is ready and waiting for the move to commit. */
  readonly isPrepared: ((name: string) => boolean) | undefined;
  /**
   * True if a local worker is stopping and another registration is waiting for its name. Messages then go to
   * the new registration's worker.
   */
  readonly hasSuccessor: ((row: Row) => boolean) | undefined;
}

/** A message is delivered to a local worker, forwarded to the row's node, queued until the row changes, or fails with an error. */
export type Step = 'deliver' | 'forward' | 'wait' | SwarmError;

export function nextStep(message: Message, row: Row, view: RoutingView): Step {
  const { self } = view;
  const { name, workerType, attempt } = message;
  if (workerType !== undefined && workerType !== row.type)
    return new WorkerTypeMismatchError(name, workerType, row.type);
  // A wake through `ref()` starts as a new registration, until it finds the stored one. Rejecting an attempt before that
  // would let later messages overtake it.
  const registration = attempt?.registration;
  if (registration !== undefined && (row.isRunningOrPrepared || view.tombstones.has(registration))) {
    const refusal = otherRegistrationError(self, message, row);
    if (refusal) return refusal;
  }
  if (!row.isRunningOrPrepared) return whyNeverRunning(row, view) ?? 'wait';
  // If the worker is moving here, the move's source would only send the message back.
  if (view.isPrepared?.(name)) return 'wait';
  // If the source's row arrived after a message had gone to the target, the next one would overtake it through the source.
  if (row.isPrepared && (row.node === self || (row.lacksPredecessor && message.from === self))) return 'wait';
  // The row of a replaced activation can list groups that its successor has left. Members don't sleep, so if this node
  // didn't see that successor, it was in no group.
  if (message.member === 'followed' && row.groups.length === 0)
    return new NotHandledError(self, `"${name}" is no longer in any group`);
  if (row.node === self) return message.kind !== 'marker' && view.hasSuccessor?.(row) ? 'wait' : 'deliver';
  return isContested(name, view.index) || !view.isReachable(row) ? 'wait' : 'forward';
}

/** Returns an error if it's no use waiting for a worker that isn't running. */
export function whyNeverRunning(
  row: Row,
  { completeness, isPlaceable }: Pick<RoutingView, 'completeness' | 'isPlaceable'>,
): SwarmError | undefined {
  // While this node is joining or catching up after a stall, it may lack the worker's current row.
  if (!completeness.isComplete) return undefined;
  if (row.isBlocked) return blockedError(row);
  if (!row.isSuspended || isPlaceable(row)) return undefined;
  return new NoNodeAvailableError(
    `No node can host "${row.name}" right now. Call SwarmCluster.explain() to find out why. If you renamed its class, keep the old type with @SwarmWorker({ type: '${row.type}' })`,
  );
}

/** True if a worker with replicas runs on two nodes. The winner may be outdated, so a message could make their states diverge. */
function isContested(name: string, index: RegistryIndex): boolean {
  if (!index.hasSeveralRows(name)) return false;
  const active = index.rowsOf(name).filter((row) => row.occupiesName && !row.isSuspended);
  return active.length > 1 && active.some((row) => row.replicaNodes.length > 0);
}
