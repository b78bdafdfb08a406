import type { SwarmClientError } from './client.error.js';
import { STREAM_CREDIT } from './protocol.js';
import type { Request } from './request.js';
import type { Session } from './session.js';

/** Reads a stream. The gateway sends more items only as the loop takes them, which bounds the queue. */
export function readStream(
  sessionOf: () => Session,
  name: string,
  data: string,
  signal: AbortSignal | undefined,
): AsyncIterator<unknown> {
  const queue: unknown[] = [];
  const waiters: Array<() => void> = [];
  let isOver = false;
  let failure: SwarmClientError | undefined;
  let taken = 0;

  const isWaiting = (): boolean => queue.length === 0 && !isOver;

  function end(error?: SwarmClientError): void {
    signal?.removeEventListener('abort', cancel);
    isOver = true;
    failure = error;
    for (const wake of waiters.splice(0)) wake();
  }

  function cancel(): void {
    session.cancel(request);
    queue.length = 0;
    end();
  }

  // An invalid signal must throw before the request starts.
  signal?.addEventListener('abort', cancel);
  const session = sessionOf();
  const request: Request = session.start({
    kind: 'stream',
    name,
    data,
    item(item) {
      queue.push(item);
      waiters.shift()?.();
    },
    end,
  });
  if (signal?.aborted) cancel();

  return {
    async next() {
      while (isWaiting()) await new Promise<void>((resolve) => waiters.push(resolve));
      if (queue.length === 0) return failure ? Promise.reject(failure) : { done: true, value: undefined };
      if (++taken % STREAM_CREDIT === 0) session.sendFor(request, ['more', request.id]);
      return { done: false, value: queue.shift() };
    },
    // Unlike a generator's, this doesn't wait for a pending `next()`, which may never resolve.
    async return() {
      cancel();
      return { done: true, value: undefined };
    },
  };
}
