// Runs random programs of parallel operations: once without interruption, and then with a crash before and after each
// save. `SEEDS=200` runs more programs.
import { afterEach, expect, it, vi } from 'vitest';
import * as progress from '../../../../../lib/kernel/workers/tasks/task-progress.js';
import { VirtualRuntime } from '../../../../../lib/common/runtime/virtual-runtime.js';
import { LongJournal } from '../../../../../lib/kernel/workers/tasks/journal.js';
import type { SavedTask } from '../../../../../lib/kernel/workers/tasks/saved-task.js';
import { Tasks } from '../../../../../lib/kernel/workers/tasks/tasks.js';
import { seeds } from '../../../../support/seeds.js';
import { playProgram } from '../support/task-programs.js';

/** Returns the problems of the program's first play that has any. */
async function problemsOf(seed: number): Promise<string[]> {
  const whole = await playProgram(seed);
  if (whole.problems.length > 0) return whole.problems;
  for (let at = 2; at <= whole.revisions; at++)
    for (const isSaved of [false, true]) {
      const { problems, outcome } = await playProgram(seed, { at, isSaved });
      // A crash may change who wins a race that is still open.
      if (!whole.hasRaces && outcome !== whole.outcome)
        problems.push(`${outcome} differs from ${whole.outcome}`);
      if (problems.length > 0) return problems.map((one) => `after a crash at revision ${at}: ${one}`);
    }
  return [];
}

afterEach(() => vi.restoreAllMocks());

it.each(seeds(8))('takes the same course in every run of program %i', { timeout: 60_000 }, async (seed) => {
  expect(await problemsOf(seed)).toEqual([]);
});

it('has programs whose journals become long', async () => {
  let count = 0;
  for (let seed = 1; seed <= 8; seed++) count += Number((await playProgram(seed)).hadEntries);
  expect(count).toBeGreaterThan(1);
});

function changeJournals(change: (entries: SavedTask['data']['steps']) => SavedTask['data']['steps']): void {
  const { adopt } = Tasks.prototype;
  vi.spyOn(Tasks.prototype, 'adopt').mockImplementation(function (this: Tasks, task) {
    const [guard, ...entries] = task.data.steps;
    const steps = task.data.open ? [guard!, ...change(entries)] : task.data.steps;
    return adopt.call(this, { ...task, data: { ...task.data, steps } });
  });
}

it.each<[string, () => void]>([
  [
    'replays the results in the order in which their operations started',
    () => changeJournals((entries) => entries.toSorted((one, other) => (one.n ?? 0) - (other.n ?? 0))),
  ],
  [
    'tells operations apart only by their names',
    () => {
      const { withEntry } = progress;
      vi.spyOn(progress, 'withEntry').mockImplementation((task, entry) => {
        const next = withEntry(task, entry);
        const steps = next.data.steps.map(({ kind, name, value, failure }) => ({
          kind,
          name,
          value,
          failure,
        }));
        return { ...next, data: { ...next.data, steps } };
      });
    },
  ],
  [
    "doesn't write the entries after a long journal's first save",
    () =>
      vi.spyOn(LongJournal.prototype, 'commonLength').mockImplementation(function (this: LongJournal) {
        return this.length;
      }),
  ],
  [
    'hands over the next result before the function has come to rest',
    () =>
      vi.spyOn(VirtualRuntime.prototype, 'afterPromises').mockImplementation((task) => queueMicrotask(task)),
  ],
])('catches a run that %s', { timeout: 60_000 }, async (_, mutate) => {
  mutate();
  let problems: string[] = [];
  for (let seed = 1; seed <= 8 && problems.length === 0; seed++) problems = await problemsOf(seed);
  expect(problems).not.toEqual([]);
});
