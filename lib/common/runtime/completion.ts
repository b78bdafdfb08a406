import { fromEvent, isObservable, lastValueFrom, takeUntil } from 'rxjs';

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
