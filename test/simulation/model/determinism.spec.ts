import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { NodeRuntime } from '../../../lib/common/runtime/node-runtime.js';
import { linearizableCalls } from '../runs/linearizable-calls.run.js';
import { retriedCalls } from '../runs/retried-calls.run.js';
import { tasks } from '../runs/tasks.run.js';
import { gentle, lossy, mixed, narrow, rough, roughMixed } from './models.js';
import { planOf, type Model } from './promises.js';

const SEED = 8;
/** Matches a stack frame inside the library. */
const LIBRARY = /[\\/]lib[\\/]/;

type Method = (this: unknown, ...args: unknown[]) => unknown;

/**
 * Runs `work` and returns every call that the library made to a real clock, timer, or random source, with its
 * location.
 */
async function looksDuring(work: () => unknown): Promise<string[]> {
  const found: string[] = [];
  // Spec files share a process, so a timer from an earlier file can fire in the meantime.
  const isWork = new AsyncLocalStorage<true>();
  const watched: ReadonlyArray<readonly [owner: object, name: string]> = [
    [Date, 'now'],
    [Math, 'random'],
    [performance, 'now'],
    [globalThis, 'setTimeout'],
    [globalThis, 'setInterval'],
  ];
  const originals = watched.map(([owner, name]) => (owner as Record<string, Method>)[name]!);
  for (const [index, [owner, name]] of watched.entries()) {
    (owner as Record<string, Method>)[name] = function (...args) {
      // The first line is the message, and the second is this function.
      const caller = new Error(name).stack?.split('\n')[2] ?? '';
      if (isWork.getStore() && LIBRARY.test(caller)) found.push(`${name} ${caller.trim()}`);
      return originals[index]!.apply(this, args);
    };
  }
  try {
    await isWork.run(true, work);
  } finally {
    isWork.disable();
    for (const [index, [owner, name]] of watched.entries())
      (owner as Record<string, Method>)[name] = originals[index]!;
  }
  return found;
}

describe.each([
  ['gentle', gentle],
  ['lossy', lossy],
  ['narrow', narrow],
  ['mixed', mixed],
  ['rough', rough],
  ['rough mixed', roughMixed],
] as ReadonlyArray<readonly [string, Model]>)('a %s run', (_, model) => {
  it('produces an identical log when it is replayed', async () => {
    const plan = planOf(model, SEED);
    const first = await model.play(plan);
    const second = await model.play(plan);
    expect(first.story.length).toBeGreaterThan(50);
    expect(second.story).toEqual(first.story);
  });

  it('uses no real clock, timer, or random source', async () => {
    expect(await looksDuring(() => model.play(planOf(model, SEED)))).toEqual([]);
  });
});

it.each([
  ['retries', () => retriedCalls(SEED, { hasStore: true })],
  ['creeping clocks', () => tasks(SEED, 'a store', ['crash', 'drain'])],
  ['claim checks', () => linearizableCalls(SEED)],
])('replays a run with %s exactly, without a real clock, timer, or random source', async (_, run) => {
  const stories: Array<readonly string[]> = [];
  const play = async (): Promise<unknown> => stories.push((await run()).story);
  expect(await looksDuring(() => play().then(play))).toEqual([]);
  expect(stories[0]!.length).toBeGreaterThan(50);
  expect(stories[1]).toEqual(stories[0]);
});

it('detects the use of a real clock or random source', async () => {
  const runtime = new NodeRuntime();
  const looks = await looksDuring(() => [runtime.now(), runtime.wallClock(), runtime.random()]);
  expect(looks).toHaveLength(3);
});
