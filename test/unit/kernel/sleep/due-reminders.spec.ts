import { expect, it } from 'vitest';
import { NoNodeAvailableError, UnknownWorkerTypeError } from '../../../../lib/common/errors/index.js';
import { DueReminders, type DueRemindersParts } from '../../../../lib/kernel/sleep/due-reminders.js';
import { VirtualRuntime, VirtualScheduler } from '../../../../lib/common/runtime/virtual-runtime.js';
import { QuietLogger } from '../../../support/quiet.logger.js';
import { type DueRow, MAX_BATCH_NAMES } from '../../../../lib/stores/index.js';

const placementsOn = (hosts: number) =>
  ({ eligible: () => Array.from({ length: hosts }) }) as unknown as DueRemindersParts['placements'];

/** Returns rows that are due at the times from `first` on. */
function rowsOf(type: string, length: number, first = 0): DueRow[] {
  return Array.from({ length }, (_, index) => ({
    name: `${type}-${index}`,
    type,
    dueAt: String(first + index),
  }));
}

function pageOf(rows: readonly DueRow[], after: DueRow | undefined): DueRow[] {
  return rows.filter(({ dueAt }) => Number(dueAt) > Number(after?.dueAt ?? -1)).slice(0, MAX_BATCH_NAMES);
}

/** Returns what is logged in 50 seconds if 200 workers have due reminders and fail to start. */
async function linesFor(errorOf: (index: number) => Error): Promise<string[]> {
  const scheduler = new VirtualScheduler(() => 0.5);
  const logger = new QuietLogger();
  const rows = rowsOf('', 200);
  new DueReminders({
    unlinkedClusters: undefined,
    roster: undefined,
    emit: (event) => expect.unreachable(event.type),
    runtime: new VirtualRuntime(scheduler),
    members: { hasRole: () => true } as unknown as DueRemindersParts['members'],
    index: { get: () => undefined } as unknown as DueRemindersParts['index'],
    storeConnection: { due: async (_, after) => pageOf(rows, after) },
    placements: placementsOn(1),
    logger,
    completeness: { isComplete: true },
    wake: (name) => Promise.reject(errorOf(-Number(name))),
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
  const due = rowsOf('task', 5_000);
  const awake = new Set(due.map(({ name }) => name));
  const seen = { pages: 0, woken: [] as string[] };
  const poller = new DueReminders({
    unlinkedClusters: undefined,
    roster: undefined,
    emit: (event) => expect.unreachable(event.type),
    runtime: new VirtualRuntime(scheduler),
    members: { hasRole: () => true } as unknown as DueRemindersParts['members'],
    index: { get: (name: string) => awake.has(name) } as unknown as DueRemindersParts['index'],
    placements: placementsOn(1),
    storeConnection: {
      async due(_, after) {
        seen.pages++;
        return pageOf(due, after);
      },
    },
    logger: new QuietLogger(),
    completeness: { isComplete: true },
    async wake(name) {
      awake.add(name);
      seen.woken.push(name);
    },
  });
  poller.start();
  await scheduler.advance(1_500);
  seen.pages = 0;
  return { poller, due, awake, seen, advance: (ms: number) => scheduler.advance(ms) };
}

it('reads two pages per poll while thousands of tasks are running', async () => {
  const { seen, advance } = await pollerBesideTasks();
  await advance(30_000);
  expect(seen).toEqual({ pages: 60, woken: [] });
});

it.each([0, 3_000, 5_000])(
  'wakes a worker behind running tasks in one poll if %i have finished',
  async (finished) => {
    const { due, seen, advance } = await pollerBesideTasks();
    due.splice(0, finished);
    due.push(...rowsOf('alarm', 1, 5_000));
    await advance(1_000);
    expect(seen.woken).toEqual(['alarm-0']);
  },
);

it('finds the tasks that a crash has left asleep in one poll', async () => {
  const { poller, awake, seen, advance } = await pollerBesideTasks();
  awake.delete('task-3000');
  poller.readAllAgain();
  await advance(1_000);
  expect(seen.woken).toEqual(['task-3000']);
});

it('finds workers that have stopped with a running task, anywhere in the list', async () => {
  const { awake, seen, advance } = await pollerBesideTasks();
  for (const name of ['task-0', 'task-2600', 'task-4700']) {
    awake.delete(name);
    await advance(10_000);
    expect(seen.woken.splice(0)).toEqual([name]);
  }
});

it('wakes each of more workers than its queue holds once, without reading the list in every poll', async () => {
  const scheduler = new VirtualScheduler(() => 0.5);
  const runtime = new VirtualRuntime(scheduler);
  const due = rowsOf('lamp', 25_000);
  const woken = new Set<string>();
  const seen = { pages: 0, wakes: 0 };
  new DueReminders({
    unlinkedClusters: undefined,
    roster: undefined,
    emit: (event) => expect.unreachable(event.type),
    runtime,
    members: { hasRole: () => true } as unknown as DueRemindersParts['members'],
    index: { get: (name: string) => woken.has(name) } as unknown as DueRemindersParts['index'],
    placements: placementsOn(10),
    storeConnection: {
      async due(_, after) {
        seen.pages++;
        const first = Number(after?.dueAt ?? -1) + 1;
        return due.slice(first, first + MAX_BATCH_NAMES);
      },
    },
    logger: new QuietLogger(),
    completeness: { isComplete: true },
    async wake(name) {
      seen.wakes++;
      await new Promise<void>((resolve) => void runtime.after(500, resolve));
      woken.add(name);
    },
  }).start();
  await scheduler.advance(23_000);
  expect([woken.size, seen.wakes]).toEqual([due.length, due.length]);
  expect(seen.pages).toBeLessThan(4 * (due.length / MAX_BATCH_NAMES));
});
