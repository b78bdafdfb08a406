import {
  changed,
  newTask,
  type SavedTask,
  type TaskData,
} from '../../../../../lib/kernel/workers/tasks/saved-task.js';

/** Returns a task in the plain form, which 0.8.0 and earlier releases have saved. */
export function plainTask(changes: Partial<TaskData>, dueAt?: number, key = 'k'): SavedTask {
  const task = newTask('@task:job', key, { id: 'id', input: undefined });
  const { open: _, ...data } = task.data;
  return changed({ ...task, data: { ...data, steps: [], waiting: null, attempts: 0 } }, changes, dueAt);
}
