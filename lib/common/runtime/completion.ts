import { fromEvent, isObservable, lastValueFrom, takeUntil } from 'rxjs';

/** @throws TypeError if a step has returned an Observable, whose work has probably not started */
export function assertNoObservable(result: unknown): void {
  if (isObservable(result))
    throw new TypeError(
      'it returned an Observable that nothing has subscribed to, so its request may not have been sent; wrap it in lastValueFrom(), and retry the task with repeat',
    );
}

/**
 * Waits for the side effect that a function has returned. Nest's clients return Observables, which do nothing without a subscriber.
 *
 * @throws the signal's reason if it has ended the subscription
 */
export async function completionOf(effect: unknown, signal: AbortSignal): Promise<void> {
  const result = await effect;
  if (!isObservable(result)) return;
  signal.throwIfAborted();
  await lastValueFrom(result.pipe(takeUntil(fromEvent(signal, 'abort'))), { defaultValue: undefined });
  signal.throwIfAborted();
}
