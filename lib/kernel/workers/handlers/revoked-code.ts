// Two kinds of code must not change a worker's state: that of a discarded instance, and what a failed handler has left
// running, such as the other branches of a `Promise.all()`. The first is known by the objects that it uses. The second
// is known only by its async context, which can also reach other code, so it becomes the first kind before it acts.
import { NodeUnavailableError } from '../../../common/errors/index.js';
import { scopeStorage } from './call-scope.js';
import type { OwningActivation } from './owning-activation.interface.js';
import type { WorkerInstance } from './worker-instance.js';

/**
 * Returns true if a change through one of an instance's objects must have no effect. If the calling code has outlived
 * a failed handler, discards the instance first.
 */
export function isRevoked(owner: OwningActivation, instance: WorkerInstance): boolean {
  if (instance.phase === 'discarded' || instance.phase === 'replaced') return true;
  if (!instance.hasHadFailure || !isLeftover(instance)) return false;
  owner.fields!.leftoverActs();
  return true;
}

/** True if the calling code has outlived a failed handler of a live instance. */
export function isLeftover(instance: WorkerInstance): boolean {
  return instance.phase === 'live' && scopeStorage.getStore()?.failedIn === instance;
}

/** Returns the error for a handler whose instance was discarded before it had finished. */
export function discardedError({ name, hosted }: OwningActivation): NodeUnavailableError {
  const reason = `"${name}" has restarted from its last good state, which has undone this message; try again`;
  return new NodeUnavailableError(hosted.parts.services.node, reason);
}
