// Sends the items of a handler that was called with `ref.stream()`. An async generator is first converted into an
// Observable, which is what interceptors and filters expect.
import { AsyncResource } from 'node:async_hooks';
import { isObservable, Observable } from 'rxjs';
import type { MessageContext } from '../../kernel/workers/handlers/message-context.js';
import { END_OF_ITEMS } from '../../kernel/workers/readers/outgoing-stream.js';
import type { ItemSink } from '../../kernel/workers/mailbox/handler-stream.interface.js';

export function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return (
    typeof (value as Partial<AsyncIterable<unknown>> | null | undefined)?.[Symbol.asyncIterator] ===
    'function'
  );
}

/** Returns a handler's items, or `undefined` if its result is a single value. */
export function itemsOf(
  result: unknown,
  context: MessageContext,
  sink: ItemSink,
): Observable<unknown> | undefined {
  // Another worker's stream is both, and only iteration applies backpressure.
  if (isAsyncIterable(result)) return fromIterable(result, context, sink);
  return isObservable(result) ? result : undefined;
}

/** Pushes the items into the stream. Resolves when they end or the stream is canceled. */
export async function sendItems(
  items: Observable<unknown>,
  context: MessageContext,
  sink: ItemSink,
): Promise<typeof END_OF_ITEMS> {
  await new Promise<void>((resolve, reject) => {
    const subscription = items.subscribe({
      next: (item) => sink.push(item),
      error: reject,
      complete: resolve,
    });
    // Teardown logic and `finally` blocks are the handler's code, so run them in its scope.
    const cancel = AsyncResource.bind(() => {
      try {
        subscription.unsubscribe();
      } catch (error) {
        context.log(error);
      }
      resolve();
    });
    subscription.add(sink.onCancel(cancel));
  });
  // Save what a generator's `finally` block changes before the stream ends.
  await context.running;
  return END_OF_ITEMS;
}

/** Unlike `from()` in RxJS, this waits for the reader, and keeps the worker's turn until the generator has returned. */
function fromIterable(
  iterable: AsyncIterable<unknown>,
  context: MessageContext,
  sink: ItemSink,
): Observable<unknown> {
  return new Observable((subscriber) => {
    const iterator = iterable[Symbol.asyncIterator]();
    let isDone = false;
    const pump = async (): Promise<void> => {
      while (!subscriber.closed) {
        const { done, value } = (await iterator.next()) as IteratorResult<unknown, unknown>;
        isDone = done === true;
        if (isDone) return subscriber.complete();
        subscriber.next(value);
        const ready = sink.whenReady();
        if (ready) await ready;
      }
    };
    pump().catch((error: unknown) => {
      isDone = true;
      if (subscriber.closed) context.log(error);
      else subscriber.error(error);
    });
    const stop = async (): Promise<unknown> => iterator.return?.();
    return () => {
      if (isDone) return;
      context.track(stop().catch((error: unknown) => context.log(error)));
      // A generator can't return while it's waiting for an item of its own.
      sink.endSources();
    };
  });
}
