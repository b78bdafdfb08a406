import { messageOf } from '../errors/thrown.js';
import type { KernelLogger } from './runtime.interface.js';
import { NativePromise } from './thenables.js';

/** `await` calls the `then()` of a subclass, but skips that of a native promise. */
class WatchedPromise<T> extends NativePromise<T> {
  static override readonly [Symbol.species] = NativePromise;
  isAwaited = false;

  // oxlint-disable-next-line unicorn/no-thenable -- it's a promise
  override then: Promise<T>['then'] = (...handlers) => {
    this.isAwaited = true;
    return super.then(...handlers);
  };
}

/** Returns the same outcome. If nobody awaits it, a failure is logged, and doesn't end the process as an unhandled rejection. */
export function logIfUnawaited<T>(what: string, logger: KernelLogger, result: Promise<T>): Promise<T> {
  const watched = new WatchedPromise<T>((resolve) => resolve(result));
  void NativePromise.prototype.then.call(watched, undefined, (error: unknown) => {
    if (!watched.isAwaited) logger.error(`${what} failed, and nothing awaited it: ${messageOf(error)}`);
  });
  return watched;
}
