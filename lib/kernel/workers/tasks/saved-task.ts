// The saved form of a task, and how it changes. A task is a reminder, so it's saved, moved, merged, and rolled back
// like one. Everything is in its `data`, because older releases rewrite the other properties.
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import { type SavedReminder, TASK_PREFIX } from '../../../stores/index.js';
import { type CrashCount, type Marker, MAX_CRASHED } from '../reminders/crash-count.js';
import { crashBackoffMs, failureBackoffMs, longestBackoffMs } from '../reminders/reminder-retry.js';
import type { Change } from '../state/lineage.js';

export const MAX_TASKS = 1_000;
export const MAX_OPERATIONS = 1_000;
const MAX_TASK_BYTES = 256 * 1024;

/** The due time of a task that waits for nothing. Unlike the current time, it's in the past on every clock. */
export const ALWAYS_DUE = 0;

export const NO_CRASHES: Partial<TaskData> = { crashes: 0, crashedIn: [] };

/** Identifies an operation in a journal. A sleep's name is empty. */
export interface Operation {
  readonly kind: 'step' | 'update' | 'wait' | 'sleep';
  readonly name: string;
}

/** A finished operation. */
export interface JournalEntry extends Operation {
  readonly value?: unknown;
  /** Set if a step has used up its attempts. */
  readonly failure?: string;
}

export interface TaskData {
  readonly version: 1;
  /** Tells the task from all others, including those that had the same key. */
  readonly id: string;
  /** The change that started the task, if the state is replicated. See task-merge.ts. */
  readonly origin?: Change | undefined;
  readonly input: unknown;
  /** The journal. */
  readonly steps: readonly JournalEntry[];
  /** The notifications that no wait has taken yet. */
  readonly inbox: ReadonlyArray<{ readonly name: string; readonly value: unknown }>;
  /** The wait or sleep that ended the last run. `until` is in milliseconds since the Unix epoch. */
  readonly waiting: (Operation & { readonly until: number }) | null;
  /** The number of consecutive failures. */
  readonly attempts: number;
  /** The operation that those failures belong to, if any. */
  readonly failed?: string;
  /** The number of crashes since the last finished operation, graceful move, or run that has lasted a while. */
  readonly crashes: number;
  /**
   * The processes that have crashed since the last finished operation. They catch a task that takes a while to
   * crash each process, and has its `crashes` reset in between. Older releases don't set it.
   */
  readonly crashedIn?: readonly string[];
  /** Saved before a run starts, so that the next activation can count a crash. */
  readonly isRunning: Marker | false;
}

/** A task's `due` time is when its next run starts, so it's in the past while the task is running. */
export interface SavedTask extends SavedReminder {
  readonly data: TaskData;
}

/** True if a reminder is a task in a form that this release understands. */
export function isSavedTask(reminder: SavedReminder): reminder is SavedTask {
  if (!reminder.pattern.startsWith(TASK_PREFIX)) return false;
  const data = reminder.data as Partial<TaskData> | null | undefined;
  return data?.version === 1 && Array.isArray(data.steps) && Array.isArray(data.inbox);
}

/** Returns the name of a task's field. */
export function nameOf({ pattern }: Pick<SavedReminder, 'pattern'>): string {
  return pattern.slice(TASK_PREFIX.length);
}

export function newTask(
  pattern: string,
  key: string,
  start: Pick<TaskData, 'id' | 'origin' | 'input'>,
): SavedTask {
  const progress = {
    steps: [],
    inbox: [],
    waiting: null,
    attempts: 0,
    crashes: 0,
    isRunning: false as const,
  };
  return {
    pattern,
    key,
    due: new Date(ALWAYS_DUE),
    data: { version: 1, ...start, ...progress },
    failures: 0,
  };
}

/** Returns a changed copy of a task. It leaves out what an older release has added while postponing the task. */
export function changed(task: SavedTask, changes: Partial<TaskData>, dueAt?: number): SavedTask {
  const { pattern, key, occurrence = task.due } = task;
  const due = dueAt === undefined ? occurrence : new Date(Math.ceil(dueAt));
  return { pattern, key, due, data: { ...task.data, ...changes }, failures: 0 };
}

/** Returns the task with an earlier due time if it's further away than it can be. Otherwise, returns it as it is. */
export function correctedTask(task: SavedTask, now: number): SavedTask {
  const { waiting, inbox, attempts, crashes, isRunning } = task.data;
  // The first crash has no backoff.
  const backoffMs = isRunning ? 0 : longestBackoffMs(attempts, crashes > 1 ? crashes : 0);
  if (task.due.getTime() <= Math.ceil(now + backoffMs)) return task;
  if (backoffMs > 0 && !waiting) return changed(task, {}, now + backoffMs);
  return waiting && !inbox.some(({ name }) => name === waiting.name) ? task : changed(task, {}, ALWAYS_DUE);
}

export function withEntry(task: SavedTask, entry: JournalEntry): SavedTask {
  return changed(task, { steps: [...task.data.steps, entry], waiting: null, attempts: 0, ...NO_CRASHES });
}

/** Records the result of a wait or sleep. Returns `undefined` if it has none yet. */
export function afterWait(task: SavedTask, now: number): SavedTask | undefined {
  const { waiting, inbox } = task.data;
  if (!waiting) return task;
  const { kind, name, until } = waiting;
  const notification = inbox.find((one) => one.name === name);
  if (!notification) return until <= now ? withEntry(task, { kind, name }) : undefined;
  const taken = changed(task, { inbox: inbox.filter((one) => one !== notification) });
  return withEntry(taken, { kind, ...notification });
}

/** Returns the number of the attempt that has just failed in the named operation, or outside of any. */
export function attemptOf({ data }: SavedTask, operation = ''): number {
  return data.failed === operation ? data.attempts + 1 : 1;
}

export function afterFailure(task: SavedTask, operation: string | undefined, now: number): SavedTask {
  const attempts = attemptOf(task, operation);
  const changes = { attempts, failed: operation ?? '', ...NO_CRASHES, isRunning: false as const };
  return changed(task, changes, now + failureBackoffMs(attempts - 1));
}

/** @param random a number from 0 to 1, used for jitter */
export function afterCrash(task: SavedTask, count: CrashCount, now: number, random: number): SavedTask {
  const { crashedIn } = count;
  const crashes = crashedIn.length < MAX_CRASHED ? count.crashes : Math.max(count.crashes, MAX_CRASHED);
  return changed(
    task,
    { crashes, crashedIn, isRunning: false },
    crashes > 1 ? now + crashBackoffMs(crashes, random) : ALWAYS_DUE,
  );
}

/** Records that a task's run has ended gracefully. Returns any other reminder as it is. */
export function withoutMarker(reminder: SavedReminder): SavedReminder {
  return isSavedTask(reminder) && reminder.data.isRunning
    ? changed(reminder, { crashes: 0, isRunning: false })
    : reminder;
}

/**
 * Copies a value on its way into or out of a task, so that nothing can change the journal.
 *
 * @param root the value's name in error paths
 * @throws UnserializableError
 */
export function copyOf(codec: PayloadCodec, value: unknown, root = 'result'): unknown {
  return codec.copy(value, { root, instances: 'flatten', maxBytes: Infinity });
}

/**
 * @param inbox the notifications that count. Those that no wait may ever take must not keep the task from finishing.
 * @throws PayloadTooLargeError if the task's data, journal, and these notifications are too large
 */
export function checked(codec: PayloadCodec, task: SavedTask, inbox: TaskData['inbox'] = []): SavedTask {
  const root = `the task "${nameOf(task)}" with its data and results`;
  codec.encode({ ...task.data, inbox }, { root, instances: 'flatten', maxBytes: MAX_TASK_BYTES });
  return task;
}
