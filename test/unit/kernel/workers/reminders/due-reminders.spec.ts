import { expect, it } from 'vitest';
import { NoNodeAvailableError, UnknownWorkerTypeError } from '../../../../../lib/common/errors/index.js';
import {
  DueReminders,
  type DueRemindersParts,
} from '../../../../../lib/kernel/registration/due-reminders.js';
import { VirtualRuntime, VirtualScheduler } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { QuietLogger } from '../../../../support/quiet.logger.js';
import { MAX_BATCH_NAMES } from '../../../../../lib/stores/index.js';

/** Returns what is logged in 50 seconds if 200 workers have due reminders and fail to start. */
async function linesFor(errorOf: (index: number) => Error): Promise<string[]> {
  const scheduler = new VirtualScheduler(() => 0.5);
  const logger = new QuietLogger();
  const names = Array.from({ length: 200 }, (_, index) => `${index}`);
  new DueReminders({
    roster: undefined,
    runtime: new VirtualRuntime(scheduler),
    members: { hasRole: () => true } as unknown as DueRemindersParts['members'],
    index: { get: () => undefined } as unknown as DueRemindersParts['index'],
    storeConnection: { due: async (_, skip) => names.slice(skip) },
    logger,
    completeness: { isComplete: true },
    wake: (name) => Promise.reject(errorOf(Number(name))),
  }).start();
  await scheduler.advance(50_000);
  return logger.lines;
}

it('warns once for each worker class that was removed but still has due reminders', async () => {
  expect(await linesFor((index) => new UnknownWorkerTypeError(index % 2 ? 'Lamp' : 'Door'))).toEqual([
    expect.stringMatching(/WARN .* type Door/),
    expect.stringMatching(/WARN .* type Lamp/),
  ]);
});

it('limits the warnings about workers that fail to wake for a reminder', async () => {
  expect(await linesFor(() => new NoNodeAvailableError('below its quorum'))).toHaveLength(6);
});

/** Polls a store whose list of due workers starts with 5,000 that are running tasks. */
async function pollerBesideTasks() {
  const scheduler = new VirtualScheduler(() => 0.5);
  const due = Array.from({ length: 5_000 }, (_, index) => `task-${index}`);
  const awake = new Set(due);
  const seen = { pages: 0, woken: [] as string[] };
  new DueReminders({
    roster: undefined,
    runtime: new VirtualRuntime(scheduler),
    members: { hasRole: () => true } as unknown as DueRemindersParts['members'],
    index: { get: (name: string) => awake.has(name) } as unknown as DueRemindersParts['index'],
    storeConnection: {
      async due(_, skip = 0) {
        seen.pages++;
        return due.slice(skip, skip + MAX_BATCH_NAMES);
      },
    },
    logger: new QuietLogger(),
    completeness: { isComplete: true },
    async wake(name) {
      awake.add(name);
      seen.woken.push(name);
    },
  }).start();
  await scheduler.advance(1_500);
  seen.pages = 0;
  return { due, awake, seen, advance: (ms: number) => scheduler.advance(ms) };
}

it('reads two pages per poll while thousands of tasks are running', async () => {
  const { seen, advance } = await pollerBesideTasks();
  await advance(30_000);
  expect(seen).toEqual({ pages: 60, woken: [] });
});

it.each([
  { finished: 0, polls: 1 },
  { finished: 200, polls: 1 },
  { finished: 3_000, polls: 2 },
])(
  'wakes a worker behind running tasks in $polls polls if $finished have finished',
  async ({ finished, polls }) => {
    const { due, seen, advance } = await pollerBesideTasks();
    due.splice(0, finished);
    due.push('alarm');
    await advance(polls * 1_000);
    expect(seen.woken).toEqual(['alarm']);
  },
);

it('finds workers that have stopped with a running task, anywhere in the list', async () => {
  const { awake, seen, advance } = await pollerBesideTasks();
  for (const name of ['task-0', 'task-2600', 'task-4700']) {
    awake.delete(name);
    await advance(10_000);
    expect(seen.woken.splice(0)).toEqual([name]);
  }
});
