import type { Operation, TaskData } from './saved-task.js';

/** Why a run has failed. */
export interface RunFailure {
  readonly error: unknown;
  /** The name of the operation that failed, if any. */
  readonly operation: string | undefined;
  /** The step's `attempts` option, if the step's own function has failed. */
  readonly maxAttempts?: number | undefined;
}

/** What a run needs its worker's mailbox for. A `TaskTurn` applies it. */
export type TaskRequest =
  /** Records a step's result. */
  | { readonly kind: 'result'; readonly name: string; readonly value: unknown }
  | { readonly kind: 'update'; readonly name: string; readonly change: () => unknown }
  | { readonly kind: 'wait'; readonly operation: Operation; readonly ms: number }
  | ({ readonly kind: 'failure' } & RunFailure)
  /** Forgets crashes, because the run has lasted without one. */
  | { readonly kind: 'lasted'; readonly forgets: Partial<TaskData> }
  /** Deletes the task. */
  | { readonly kind: 'finish' }
  /** Implements `withState`. It's dropped once `signal` is aborted. */
  | {
      readonly kind: 'access';
      readonly access: () => unknown;
      readonly signal: AbortSignal;
      resolve(value: unknown): void;
      reject(error: unknown): void;
    };
