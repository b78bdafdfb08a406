// Describes tasks for the dashboard and the test kit, without their data or results.
import type { SavedReminder } from '../../../stores/index.js';
import { MAX_CRASHES } from '../reminders/reminder-retry.js';
import { isSavedTask, nameOf, type SavedTask } from './saved-task.js';

/** The number of tasks that the dashboard lists for one worker. */
export const SHOWN_TASKS = 20;

/** A task that hasn't finished, as returned by `TestWorker.tasks()`. */
export interface PendingTask {
  /** The name of the task's field. */
  readonly task: string;
  readonly key: string;
  /** `running` includes a task that is about to run. `quarantined` follows three crashes in a row. */
  readonly status: 'running' | 'waiting' | 'sleeping' | 'retrying' | 'quarantined';
  /** The name of the operation that is running, is waiting, or has failed. */
  readonly step: string | undefined;
  /** The number of consecutive failed attempts, including those that a crash interrupted. */
  readonly attempts: number;
  /** When the next run starts, unless a notification arrives first. For a running task, it's in the past. */
  readonly at: Date;
}

/** A `PendingTask` that can be sent as JSON. `due` is in milliseconds since the Unix epoch. */
export type TaskSummary = Omit<PendingTask, 'at'> & { readonly due: number };

/**
 * Lists the tasks among a worker's reminders, earliest first.
 *
 * @param runOf returns a task's run, if it has one
 */
export function summariesOf(
  reminders: readonly SavedReminder[],
  runOf?: (task: SavedTask) => { readonly step: string | undefined } | undefined,
): TaskSummary[] {
  const summaries = reminders.filter(isSavedTask).map((task) => {
    const { waiting, attempts, crashes, failed } = task.data;
    const run = runOf?.(task);
    const step = (run ? run.step : (waiting?.name ?? (attempts > 0 ? failed : undefined))) || undefined;
    const status = run ? 'running' : statusOf(task);
    const due = task.due.getTime();
    return { task: nameOf(task), key: task.key, status, step, attempts: attempts + crashes, due };
  });
  return summaries.sort((one, other) => one.due - other.due);
}

function statusOf({ data: { waiting, attempts, crashes } }: SavedTask): PendingTask['status'] {
  if (waiting) return waiting.kind === 'wait' ? 'waiting' : 'sleeping';
  if (crashes >= MAX_CRASHES) return 'quarantined';
  return attempts > 0 || crashes > 1 ? 'retrying' : 'running';
}
