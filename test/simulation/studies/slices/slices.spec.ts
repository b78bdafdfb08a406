import { describe, expect, it } from 'vitest';
import { SLICE_MS } from '../../../../lib/common/runtime/slices.js';
import { largeRun, type MeasuredTask } from './large-swarm.js';

/** With fewer names, a task that copies them and applies one full frame of rows, in 4,900 operations, could exceed the bound. */
const NAMES = Number(process.env['NAMES'] ?? 20_000);
/** True under `npm run study -- slices`. Only the study measures time, which depends on the machine. */
const IS_STUDY = process.env['NAMES'] !== undefined;
const SEED = Number(process.env['SEED'] ?? 1);
/** A task may copy the list of all names, which is fast, but must leave any other work on them to slices. */
const BOUND_OPERATIONS = 1.25 * NAMES;
/** Maximum number of timed runs per seed. */
const RUNS = 5;
/** The time limit per task: a slice, plus one item that overruns. */
const BOUND_MS = SLICE_MS + 1;

/** Exported so that V8 can't optimize the allocations away. */
export let garbage: unknown;

describe.skipIf(IS_STUDY)('the work per task', { timeout: 600_000 }, () => {
  async function phasesWithLargeTasks(msPerLook?: number): Promise<string[]> {
    const { tasks } = await largeRun({ seed: SEED, names: NAMES, msPerLook, countOperations: true });
    const large = tasks.filter(({ operations }) => operations > BOUND_OPERATIONS);
    return [...new Set(large.map(({ phase }) => phase))];
  }

  it('stays bounded during joins, partitions, crashes, drains, and unregistrations', async () => {
    expect(await phasesWithLargeTasks()).toEqual([]);
  });

  it('exceeds the bound during each of them if slicing is disabled', async () => {
    expect(await phasesWithLargeTasks(0)).toEqual([
      'a node joins',
      'a node is cut off',
      'the network heals',
      'a node dies',
      'a node drains',
      'half of the names end',
    ]);
  });
});

describe.runIf(IS_STUDY)(`the time per task with ${NAMES} names`, () => {
  it(`stays within ${BOUND_MS} ms during joins, partitions, crashes, drains, and unregistrations`, async () => {
    let { tasks } = await largeRun({ seed: SEED, names: NAMES });
    // A seed always produces the same tasks. A task that isn't slow in every run was delayed by garbage
    // collection or by the machine.
    for (let run = 1; run < RUNS && longOf(tasks).length > 0; run++) {
      shiftCollections(run);
      const again = await largeRun({ seed: SEED, names: NAMES });
      expect(again.tasks.length, 'as many tasks as before').toBe(tasks.length);
      tasks = tasks.map((task, index) => shorter(task, again.tasks[index]!));
    }
    expect(await described(longOf(tasks))).toEqual([]);
  });

  it('exceeds twice the limit if slicing is disabled', async () => {
    const { tasks } = await largeRun({ seed: SEED, names: NAMES, msPerLook: 0 });
    expect(longOf(tasks)[0]?.ms).toBeGreaterThan(2 * BOUND_MS);
  });
});

/** Allocates some memory, so that garbage collections interrupt different tasks than in the last run. */
function shiftCollections(run: number): void {
  for (let i = 0; i < run * 50_000; i++) garbage = [i];
}

function shorter(a: MeasuredTask, b: MeasuredTask): MeasuredTask {
  return a.ms < b.ms ? a : b;
}

function longOf(tasks: readonly MeasuredTask[]): MeasuredTask[] {
  return tasks.filter(({ ms }) => ms > BOUND_MS).sort((a, b) => b.ms - a.ms);
}

/** Describes each task along with the library code that scheduled it, to help find the cause. */
async function described(tasks: readonly MeasuredTask[]): Promise<string[]> {
  if (tasks.length === 0) return [];
  const traced = new Set(tasks.map(({ index }) => index));
  const { traces } = await largeRun({ seed: SEED, names: NAMES, traced });
  return tasks.map(({ ms, phase, index }) => {
    const lines = (traces.get(index) ?? '').split('\n').filter((line) => line.includes('/lib/'));
    const from = lines.map((line) => line.replace(/^\s*at /, '').replace(/\(?[^(]*\/lib\//, '(lib/'));
    return `${ms.toFixed(1)} ms while ${phase}, task ${index}, scheduled by ${from.join(' < ') || 'the test'}`;
  });
}
