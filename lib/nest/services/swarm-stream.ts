// Presents one of the kernel's streams or subscriptions as an Observable and as an async iterable.
import { AsyncResource } from 'node:async_hooks';
import { Observable } from 'rxjs';
import type { StreamHandle, StreamObserver } from '../../kernel/streams/stream-observer.interface.js';
import { StreamIterator } from './stream-iterator.js';
import type { SwarmStream } from './stream-types.js';

/**
 * Sends a request, and passes its items to the observer. Reports every failure to the observer.
 *
 * @param iterator set if the reader is a `for await` loop. `aborted` is called when the caller aborts its signal.
 */
export type OpenStream = (observer: StreamObserver, iterator?: { aborted(): void }) => StreamHandle;

/** @param keepsLatest true if a slow `for await` loop skips to the latest item */
export function swarmStream<T>(open: OpenStream, keepsLatest = false): SwarmStream<T> {
  const items = new Observable<T>((subscriber) => {
    // Otherwise, callbacks would run in the async context of whatever caused the item.
    const context = new AsyncResource('SwarmSubscriber');
    let isInContext = false;
    const handle = open({
      next(value) {
        if (isInContext) subscriber.next(value as T);
        else context.runInAsyncScope(subscriber.next, subscriber, value as T);
        return true;
      },
      burst(deliver) {
        isInContext = true;
        try {
          context.runInAsyncScope(deliver);
        } finally {
          isInContext = false;
        }
      },
      error: (error) => context.runInAsyncScope(() => subscriber.error(error)),
      complete: () => context.runInAsyncScope(() => subscriber.complete()),
    });
    return () => handle.cancel();
  });
  return Object.assign(items, { [Symbol.asyncIterator]: () => new StreamIterator<T>(open, keepsLatest) });
}
