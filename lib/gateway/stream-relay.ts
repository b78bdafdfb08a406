import { STREAM_CREDIT } from '../client/protocol.js';
import type { Controls, Exchange } from './exchange.interface.js';

/** Passes a stream to a client. It takes an item only if the client has credit and isn't behind, which pauses the handler. */
export function relayStream(exchange: Exchange, stream: AsyncIterable<unknown>): Controls {
  const { sendQueue } = exchange;
  const items = stream[Symbol.asyncIterator]();
  let credit = 2 * STREAM_CREDIT;
  let isPulling = false;

  function pull(): void {
    if (isPulling || credit <= 0) return;
    if (sendQueue.isBehind) return sendQueue.whenCaughtUp(pull);
    isPulling = true;
    items.next().then(pass, (error: unknown) => exchange.fail(error));
  }

  function pass({ done, value }: IteratorResult<unknown>): void {
    if (done) return exchange.done();
    isPulling = false;
    credit--;
    exchange.item(value);
    pull();
  }

  pull();
  return {
    more() {
      credit += STREAM_CREDIT;
      pull();
    },
    cancel() {
      credit = 0;
      sendQueue.stopWaiting(pull);
      void items.return?.();
    },
  };
}
