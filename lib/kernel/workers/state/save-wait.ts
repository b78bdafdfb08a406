// The promise of `WorkerContext.save()`. It resolves only if the caller's changes are saved.
import { NodeUnavailableError } from '../../../common/errors/index.js';
import type { Checkpoint } from '../fields/checkpoint.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { DurableState } from '../revisions/durable-state.js';

/**
 * Waits until the latest revision is saved.
 *
 * @param isBackground true if no handler or hook is waiting, so that an error could end the process
 * @param deferred set to wait for the next capture instead, which follows the running handler
 * @param queriesUpdated what the caller must also wait for
 */
export function waitForSave(
  { name, hosted }: OwningActivation,
  durable: DurableState,
  isBackground: boolean,
  deferred: { readonly checkpoint: Checkpoint | undefined } | undefined,
  queriesUpdated?: Promise<void>,
): Promise<void> {
  const { runtime, saveTimeoutMs, services } = hosted.parts;
  return new Promise((resolve, reject) => {
    let isOver = false;
    const end = (settle?: () => void): void => {
      timer.cancel();
      if (!isOver) settle?.();
      isOver = true;
    };
    const failWith = (why: string) => (): void => {
      const reason = `the state of "${name}" was not saved: ${services.lastStoreErrorOf(name) ?? why}`;
      end(() => reject(new NodeUnavailableError(services.node, reason)));
    };
    const timedOut = failWith(`the save wasn't confirmed within ${saveTimeoutMs} ms`);
    const expire = (): void => {
      // A move has its own time limit.
      if (durable.isHandedOver) timer = runtime.after(saveTimeoutMs, expire);
      else if (hosted.isStored && services.maySaveThroughPeer())
        timer = runtime.after(saveTimeoutMs, timedOut);
      else timedOut();
    };
    let timer = runtime.after(saveTimeoutMs, expire);
    const send = (): void => {
      durable.lineage?.changeConfirmed();
      end(() => resolve(queriesUpdated));
    };
    const fail = isBackground ? () => end() : failWith('the worker has stopped');
    if (!deferred) return durable.whenSaved(send, fail);
    // An atomic class discards the caller's instance, whose code then never continues, as after a crash.
    deferred.checkpoint?.addWaitingSave(hosted.isAtomic ? end : failWith('a failed message has undone it'));
    return durable.afterRunningHandler({
      send,
      fail,
      rolledBack: (error) => end(() => reject(error as Error)),
    });
  });
}
