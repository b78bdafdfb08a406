// Two kinds of code must not change a worker's state: that of a discarded instance, and what a failed handler has left
// running, such as the other branches of a `Promise.all()`. The first is known by the objects that it uses. The second
// is known only by its async context, which can also reach other code, so it becomes the first kind before it acts.
import { NodeUnavailableError } from '../../../common/errors/index.js';
import { scopeStorage } from './call-scope.js';
import type { OwningActivation } from './owning-activation.interface.js';

/**
 * Returns true if a change through one of an instance's objects must have no effect. If the calling code has outlived
 * a failed handler, discards the instance first.
 *
 * @param generation that of the instance
 */
export function isRevoked(owner: OwningActivation, generation: number | undefined): boolean {
  const { fields } = owner;
  if (generation !== owner.generation || fields?.isDiscarded) return true;
  if (!fields?.hasHadFailure) return false;
  const scope = scopeStorage.getStore();
  if (scope?.failedIn !== owner || scope.generation !== generation) return false;
  fields.leftoverActs();
  return true;
}

/** Returns the error for a handler whose instance was discarded before it had finished. */
export function discardedError({ name, hosted }: OwningActivation): NodeUnavailableError {
  const reason = `"${name}" has restarted from its last good state, which has undone this message; try again`;
  return new NodeUnavailableError(hosted.parts.services.node, reason);
}
