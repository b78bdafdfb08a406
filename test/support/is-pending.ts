import { setImmediate } from 'node:timers/promises';

/** Resolves to true if a promise hasn't settled by the next tick. */
export function isPending(promise: Promise<unknown>): Promise<boolean> {
  return Promise.race([Promise.allSettled([promise]).then(() => false), setImmediate(true)]);
}
