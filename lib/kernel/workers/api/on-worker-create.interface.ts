import type { WorkerContext } from './worker-context.js';

/**
 * Implement this interface to set a worker up once, for example to fill its state from the start arguments, or to
 * join its first groups.
 *
 * `onWorkerCreate` runs before `onWorkerStart` if the worker has no saved state. Its changes and casts are saved and
 * sent together once the worker has started, so it can't call `save()`. If it throws, the worker isn't created. If a
 * crash interrupts it, it runs again on the initial state.
 *
 * @typeParam A the type of the start arguments passed to `register`, or `void` if there are none
 */
export interface OnWorkerCreate<A = void> {
  /**
   * Called before the worker's first start, and not after a move, a restart, or sleep.
   *
   * @param ctx the worker's context
   * @param args a copy of the start arguments passed to `register`
   */
  onWorkerCreate(ctx: WorkerContext, args: A): unknown;
}
