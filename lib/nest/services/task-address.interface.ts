import type { PendingTask } from '../../kernel/workers/api/pending-task.interface.js';

/** Identifies a task in the cluster. */
export interface TaskAddress {
  /** The worker's name. */
  readonly name: string;
  /** The name of the task's field. */
  readonly task: string;
  readonly key: string;
}

/** A task that is being retried, is quarantined, or is stuck. Its `reason` says why. */
export interface FailingTask extends PendingTask, TaskAddress {
  /** The worker's type. */
  readonly type: string;
}
