// Recognizes the code that a microservice runs for a message. Nest has no hook for that, and a hybrid application's
// microservices don't inherit global enhancers. Every transport's handlers pass through `RpcProxy`.
import { AsyncLocalStorage } from 'node:async_hooks';
import { RpcProxy } from '@nestjs/microservices/context/rpc-proxy.js';
import { isObservable, Observable } from 'rxjs';

const storage = new AsyncLocalStorage<true>();
let trackers = 0;
let isPatched = false;

/** Makes `isInRpcHandler` work for the microservices that are connected from now on. Call the result once to stop. */
export function trackRpcHandlers(): () => void {
  if (!isPatched) patchProxy();
  trackers++;
  return () => {
    // Before Node.js 24, an enabled storage slows down every promise.
    if (--trackers === 0) storage.disable();
  };
}

/** True in a controller's message handler, in its enhancers, and in the asynchronous work that they have started. */
export function isInRpcHandler(): boolean {
  return storage.getStore() === true;
}

function patchProxy(): void {
  isPatched = true;
  const { create } = RpcProxy.prototype;
  RpcProxy.prototype.create = function (...parts) {
    const handler = create.apply(this, parts);
    return (...args) =>
      trackers > 0 ? marked(() => handler(...args)).then(markSubscribers) : handler(...args);
  };
}

/** The transport subscribes to a handler's Observable in its own context. */
function markSubscribers(result: Observable<unknown>): Observable<unknown> {
  return isObservable(result)
    ? new Observable((observer) => marked(() => result.subscribe(observer)))
    : result;
}

function marked<T>(work: () => T): T {
  return trackers > 0 ? storage.run(true, work) : work();
}
