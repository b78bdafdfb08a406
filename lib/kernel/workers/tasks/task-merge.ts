// Merges the tasks of two states in a conflict. A task that only one state has was either started there, or has
// finished in the other. Its origin, the change that started it, tells which: the other state's lineage includes that
// change only if it once had the task.
import { includesChange, type Lineage } from '../revisions/lineage.js';
import { waitsIn } from './journal.js';
import { ALWAYS_DUE, changed, journalOf, lengthOf, type SavedTask } from './saved-task.js';
import { guarded, mayAbort } from './task-ending.js';
import { waitsFor } from './task-progress.js';

/** One of the states in a conflict. */
export interface TaskSide {
  readonly tasks: readonly SavedTask[];
  readonly lineage: Lineage;
  /** True if the state has all of the other's saved changes. */
  readonly includesOther?: boolean;
}

/**
 * Returns the tasks of the merged state. If several have the same key, the last counts.
 *
 * @param mergesFields true if a `conflict` hook keeps the changes of both states. Otherwise, the other state's updates
 * are discarded, so its progress must be too.
 */
export function mergedTasks(own: TaskSide, other: TaskSide, mergesFields: boolean): SavedTask[] {
  const ownById = new Map(own.tasks.map((task) => [task.data.id, task]));
  const theirs = other.tasks.filter((task) => ownById.has(task.data.id) || !hasHad(own, other, task));
  if (!mergesFields) return [...theirs, ...own.tasks];
  const merged = [
    ...own.tasks.filter((task) => !hasHad(other, own, task)),
    ...theirs.map((task) => furthest(task, ownById.get(task.data.id) ?? task)),
  ];
  const [current, outdated] = own.includesOther ? [own, other] : [other, own];
  if (!current.includesOther) return merged;
  // An outdated activation can have committed, finished, or aborted a task without saving that, and so without effect.
  const outdatedById = new Map(outdated.tasks.map((task) => [task.data.id, task]));
  const isDisputed = (task: SavedTask): boolean =>
    isUndone(task) !== isUndone(outdatedById.get(task.data.id));
  return [...merged, ...current.tasks.filter(isDisputed)];
}

function isUndone(task: SavedTask | undefined): boolean {
  const { ending, outcome = ending } = task?.data ?? {};
  return outcome !== undefined && outcome.status !== 'completed';
}

/** True if a state has, or once had, one of the other state's tasks. */
function hasHad({ lineage }: TaskSide, other: TaskSide, { data: { origin } }: SavedTask): boolean {
  return origin !== undefined && includesChange(lineage, origin, other.lineage);
}

/** Returns the version of a task that is further along, with the notifications and the abort of both. */
function furthest(first: SavedTask, second: SavedTask): SavedTask {
  const lead = phaseOf(second) - phaseOf(first) || lengthOf(second) - lengthOf(first);
  const [ahead, behind] = lead > 0 ? [second, first] : [first, second];
  const { ending } = behind.data;
  if (phaseOf(ahead) > 0) return ahead;
  if (ending && mayAbort(ahead)) return guarded(ahead, { ending }, ALWAYS_DUE);
  const { inbox } = ahead.data;
  const taken = new Set([...inbox.map(({ name }) => name), ...waitsIn(journalOf(ahead))]);
  const added = behind.data.inbox.filter(({ name }) => !taken.has(name));
  const dueAt = added.some(({ name }) => waitsFor(ahead, name)) ? ALWAYS_DUE : undefined;
  return changed(ahead, { inbox: [...inbox, ...added] }, dueAt);
}

function phaseOf({ data }: SavedTask): number {
  if (data.outcome) return 2;
  return data.isUndoing ? 1 : 0;
}
