// Mutations that make a guarantee depend on the wall clock.
import { MisdatedSleepers } from '../../../lib/kernel/sleep/misdated-sleepers.js';
import * as misdated from '../../../lib/kernel/workers/reminders/misdated-reminder.js';
import { Reminders } from '../../../lib/kernel/workers/reminders/reminders.js';
import { CallerRecords } from '../../../lib/kernel/workers/deduplication/caller-records.js';
import * as savedTask from '../../../lib/kernel/workers/tasks/saved-task.js';
import * as progress from '../../../lib/kernel/workers/tasks/task-progress.js';
import type { TaskTurn } from '../../../lib/kernel/workers/tasks/task-turn.js';
import { Tasks } from '../../../lib/kernel/workers/tasks/tasks.js';
import type { SavedReminder } from '../../../lib/stores/index.js';
import { type ClockFault, skewedRetries, workOnWrongClocks } from '../runs/wrong-clocks.run.js';
import type { SimulatedHistory } from './histories.js';
import { type Mutation, replaceFunction, replaceMethod } from './mutation.interface.js';

const HOUR = 3_600_000;

const skewed = (skewMs: number, pauseMs = 0): SimulatedHistory => ({
  name: `a successor that is ${skewMs} ms ahead, and a retry after ${pauseMs} ms`,
  run: (seed) => skewedRetries(seed, { skewMs, pauseMs }),
});
const under = (fault: ClockFault): SimulatedHistory => ({
  name: `tasks, reminders, and the clock fault "${fault}"`,
  run: (seed) => workOnWrongClocks(seed, fault),
});

/** Replaces the timeout that restored records are kept for. */
function keepRestoredFor(timeoutMs: number): void {
  replaceMethod<CallerRecords, [number, number, number], void>(
    CallerRecords,
    CallerRecords.prototype['keepRestored'],
    (_, keep, __, ...times) => keep(timeoutMs, ...times),
  );
}

/** Makes a task that waits for nothing due at the current time. */
function dateTasks(): void {
  replaceMethod<Reminders, [SavedReminder], void>(Reminders, Reminders.prototype['put'], (self, put, one) =>
    put(
      one.due.getTime() === savedTask.ALWAYS_DUE ? { ...one, due: new Date(self['clock'].wallClock()) } : one,
    ),
  );
}

export const clockMutations: readonly Mutation[] = [
  {
    name: "forgets another node's call records by its own wall clock",
    promise: /^P12: .* was applied twice/,
    history: skewed(HOUR),
    withinSeeds: 2,
    plant: () => keepRestoredFor(-Infinity),
  },
  {
    name: "drops another node's recorded replies by its own wall clock",
    promise: /^P12: .* failed instead of being retried/,
    history: skewed(50_000),
    withinSeeds: 2,
    plant: () => keepRestoredFor(-Infinity),
  },
  {
    name: "assumes that another node's calls had a short timeout",
    promise: /^P12: .* was applied twice/,
    history: skewed(HOUR, HOUR / 4),
    withinSeeds: 2,
    plant: () => keepRestoredFor(60_000),
  },
  {
    name: 'makes a task that waits for nothing due at the time on its clock',
    promise: /^P14: the task of "slow" has stalled/,
    history: under('crashAhead'),
    withinSeeds: 3,
    plant() {
      dateTasks();
      replaceFunction(progress, progress.correctedTask, (_, task) => task);
    },
  },
  {
    name: "doesn't correct a repeating reminder that a wrong clock has scheduled",
    promise: /^P14: the reminder of "ticker" has stalled/,
    history: under('longJump'),
    withinSeeds: 2,
    plant: () => replaceFunction(misdated, misdated.correctedReminder, (_, reminder) => reminder),
  },
  {
    name: "trusts the due times in sleeping workers' rows",
    promise: /^P14: the reminder of "sleepy ticker" has stalled/,
    history: under('crashAhead'),
    withinSeeds: 2,
    plant: () => replaceMethod(MisdatedSleepers, MisdatedSleepers.prototype['start'], () => undefined),
  },
  {
    name: 'leaves a task without a run or a timer if the clock ticks during the update that starts it',
    promise: /^P14: the task of "(chain|notified)" has stalled/,
    history: under('none'),
    withinSeeds: 2,
    plant() {
      dateTasks();
      replaceMethod<Tasks, [TaskTurn], void>(Tasks, Tasks.prototype['matchRuns'], (_, matchRuns, turn) => {
        const restore = replaceMethod(Reminders, Reminders.prototype['findDueAt'], () => undefined);
        matchRuns(turn);
        restore();
      });
    },
  },
];
