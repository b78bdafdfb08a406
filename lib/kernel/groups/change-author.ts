// Keeps a replaced activation from changing groups, which would undo its successor's acknowledged changes.
import { NodeUnavailableError, WorkerNotFoundError } from '../../common/errors/index.js';
import type { RegistrationParts } from '../registration/registration-parts.js';
import { ActivationContext } from '../workers/activation-context.js';
import type { WorkerContext } from '../workers/api/worker-context.js';
import { scopeStorage } from '../workers/handlers/call-scope.js';
import type { OwningActivation } from '../workers/handlers/owning-activation.interface.js';

export type AuthorParts = Pick<
  RegistrationParts,
  'self' | 'runtime' | 'index' | 'durability' | 'claimChecks'
>;

/**
 * Returns the worker whose code is running. A leftover listener has none, because its socket may serve the whole process. Nor has a
 * local object, which may have registered its own successor.
 */
export function runningAuthor(): WorkerContext | undefined {
  const scope = scopeStorage.getStore();
  const context = scope && (scope.isRunning || !scope.isLeftover) ? scope.actor.context : undefined;
  return ActivationContext.activationOf(context)?.hosted.isPinned ? undefined : context;
}

/**
 * Returns true if the author's name has passed to a successor, so a change of its own groups must be ignored. An error
 * in a leftover timer would end the process.
 *
 * @throws NodeUnavailableError in a worker's handler, whose reply would acknowledge the change
 * @throws WorkerNotFoundError if there is no successor
 */
export function hasSuccessor({ self, index }: AuthorParts, author: OwningActivation): boolean {
  const { name, hosted } = author;
  // Unlike a worker's successor, a local object's doesn't wait for the `die` hook.
  if (!(hosted.isPinned ? author.isEnded : author.hasDied)) return false;
  if (!index.get(name)) throw new WorkerNotFoundError(name);
  if (runningAuthor() === author.context) throw replacedError(self, name);
  return true;
}

/** Stops a change in progress if its author has lost the name. A move or a lapsed lease only delays the change. */
export function assertNotReplaced(author: OwningActivation | undefined): void {
  if (author?.endReason === 'conflict' || author?.endReason === 'no-quorum')
    author.assertMayAct('change', false);
}

/** Rejects if another node has claimed the author. Returns `undefined` if this node has no reason to ask the store. */
export function checkClaim(
  { self, runtime, durability, claimChecks }: AuthorParts,
  { name, hosted }: OwningActivation,
  deadline: number,
): Promise<void> | undefined {
  const claim = claimChecks?.isInDoubt && durability.claimOf(name);
  if (!claim) return undefined;
  return claimChecks
    .find(name, hosted.definition.type, () => runtime.now() < deadline)
    .then((found) => {
      if (found !== 'skipped' && found && found.node !== self && found.fence > claim.fence)
        throw replacedError(self, name);
    });
}

function replacedError(node: string, name: string): NodeUnavailableError {
  return new NodeUnavailableError(
    node,
    `"${name}" can't change groups, because a newer activation has replaced this one`,
  );
}
