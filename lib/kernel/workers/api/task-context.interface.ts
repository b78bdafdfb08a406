import type { WorkerContext } from './worker-context.js';

/** Rejects an async function at compile time. */
type Synchronous<T> = T extends PromiseLike<unknown> ? never : T;

/** Options for `TaskContext.step()`. */
export interface StepOptions {
  /**
   * The number of failed attempts after which the step throws `StepFailedError`. Don't limit a step whose outcome you
   * must know, because a failed attempt may have taken effect.
   *
   * @default unlimited
   */
  readonly attempts?: number | undefined;
  /**
   * The time after which an attempt fails and its `signal` is aborted.
   *
   * @default 600000
   */
  readonly timeoutMs?: number | undefined;
}

/** The context of one attempt of a step. */
export interface StepContext {
  /** Identifies the step. It's the same in every attempt, so pass it to the service that the step calls. */
  readonly idempotencyKey: string;
  /** Aborted when the attempt times out, the task is canceled, or the activation stops. */
  readonly signal: AbortSignal;
  /**
   * Runs a synchronous function in the worker's mailbox, where it can read and change the state. Resolves to a copy of
   * its result once its changes are saved. It isn't recorded, so each attempt of the step runs it again.
   *
   * If the function throws, its changes are rolled back, and the promise rejects. Once the attempt has ended, the
   * promise rejects without running the function.
   */
  readonly withState: <T>(access: () => Synchronous<T>) => Promise<T>;
}

/**
 * The operations of a task. Await one at a time. Each is recorded in the task's journal, and returns its recorded result
 * when the task runs again. If an operation ends the run, its promise never settles.
 *
 * @typeParam N the type of the values that `DurableTask.notify()` sends
 */
export interface TaskContext<N = unknown> {
  /** The key that the task was started with. */
  readonly key: string;
  /** The context of the task's worker. */
  readonly worker: WorkerContext;
  /**
   * Runs a side effect until its result is saved, and resolves to a copy of that result. If the function throws, the
   * run ends, and the task is retried with exponential backoff.
   *
   * @throws StepFailedError if the step has used up its `attempts`
   */
  step<T>(name: string, effect: (step: StepContext) => T | PromiseLike<T>, options?: StepOptions): Promise<T>;
  /**
   * Runs a synchronous function in the worker's mailbox, and changes the state exactly once. Resolves to a copy of its
   * result. If the function throws, its changes are rolled back, and the task is retried.
   */
  update<T>(name: string, change: () => Synchronous<T>): Promise<T>;
  /**
   * Resolves to the value that `notify()` sends for this name, or to `undefined` after `timeoutMs`. A task can wait for
   * each name only once. Its worker can sleep in the meantime.
   */
  wait(name: string, options: { readonly timeoutMs: number }): Promise<N | undefined>;
  /** Resolves after `ms` milliseconds. A negative time counts as 0. The worker can sleep in the meantime. */
  sleep(ms: number): Promise<void>;
}
