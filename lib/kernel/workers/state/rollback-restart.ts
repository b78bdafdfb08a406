// Restarts a worker whose instance a rollback has left unusable. Unlike `fail()`, that has no backoff and no limit, because
// any caller can cause a rollback, and the limit would delete the worker.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import { isHiddenType } from '../../../protocol/hidden-types.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

const RETRY_MS = 250;
const MAX_RESTARTING = 10_000;

/** Warns about the problem once per class. Returns true if the worker is going to restart. */
export function restartAfterRollback(owner: OwningActivation, problem: string): boolean {
  const { name, hosted, durable, isEnded, isEnding } = owner;
  const { definition, parts } = hosted;
  if (isEnded || isEnding || isHiddenType(definition.type)) return false;
  const keepsState = durable !== undefined;
  const outcome = keepsState
    ? 'restarts whenever this happens'
    : "isn't restarted, because that would lose state";
  parts.warnOnce(`${definition.type}\nrestart`, `${problem}. The worker ${outcome}`);
  if (!keepsState) return false;
  if (definition.tasks) keepLatest((hosted.restarting ??= new Map()), name, true, MAX_RESTARTING);
  parts.context.runInAsyncScope(() => parts.runtime.defer(() => void keepTrying(owner)));
  return true;
}

/** A restart has to wait, for example, while the store is down. */
async function keepTrying(owner: OwningActivation): Promise<void> {
  const { runtime, services } = owner.hosted.parts;
  if (!owner.isEnded) await services.restartWorker(owner.name, owner.fence);
  if (!owner.isEnded) runtime.after(RETRY_MS, () => void keepTrying(owner));
}
