import { describe, expect, it } from 'vitest';
import { SliceQueue } from '../../../../lib/common/runtime/slice-queue.js';
import { ManualRuntime } from './support/manual-runtime.js';

/** The maximum time for which all long jobs together may block the event loop. */
const MAX_BLOCKING_MS = 5;

function queueWithClock(): { runtime: ManualRuntime; slices: SliceQueue } {
  const runtime = new ManualRuntime();
  return { runtime, slices: new SliceQueue(runtime) };
}

describe('SliceQueue', () => {
  it('shares one time budget per tick among all jobs', () => {
    const { runtime, slices } = queueWithClock();
    const left = new Map(['a', 'b', 'c', 'd', 'e', 'f'].map((job) => [job, 500]));
    const work = (job: string): void => {
      const end = slices.endOf(runtime.now());
      for (let items = left.get(job)!; items > 0; items--) {
        runtime.spend(0.1);
        left.set(job, items - 1);
        if (runtime.now() >= end) return slices.add(() => work(job));
      }
    };
    for (const job of left.keys()) slices.add(() => work(job));
    runtime.pass(1_000);
    expect([...left.values()]).toEqual([0, 0, 0, 0, 0, 0]);
    expect(runtime.longestTaskMs).toBeLessThanOrEqual(MAX_BLOCKING_MS);
  });

  it('runs jobs round-robin even if each spends the whole budget', () => {
    const { runtime, slices } = queueWithClock();
    const ran: string[] = [];
    const work = (job: string): void => {
      ran.push(job);
      runtime.spend(10);
      if (ran.length < 6) slices.add(() => work(job));
    };
    for (const job of ['a', 'b', 'c']) slices.add(() => work(job));
    runtime.pass(1_000);
    expect(ran.slice(0, 6).join('')).toBe('abcabc');
    expect(runtime.longestTaskMs).toBe(10);
  });

  it('renews the budget on the next tick', () => {
    const { runtime, slices } = queueWithClock();
    const end = slices.endOf(0);
    runtime.spend(1);
    expect(slices.endOf(1)).toBe(end);
    runtime.pass(0);
    expect(slices.endOf(1)).toBe(end + 1);
  });

  it('runs the remaining jobs if one throws', () => {
    const { runtime, slices } = queueWithClock();
    const ran: string[] = [];
    slices.add(() => {
      throw new Error('a fault of one job');
    });
    slices.add(() => ran.push('other'));
    expect(() => runtime.pass(1)).toThrow('a fault of one job');
    runtime.pass(1);
    expect(ran).toEqual(['other']);
  });
});

describe('SliceQueue on a busy event loop', () => {
  /** Returns the budget of each tick, if other code takes the given times in between. */
  function budgets(otherMs: readonly number[]): number[] {
    let now = 0;
    const deferred: Array<() => void> = [];
    const queue = new SliceQueue({ now: () => now, defer: (task) => void deferred.push(task) });
    const found: number[] = [];
    const job = (): void => {
      found.push(queue.endOf(now) - now);
      now = queue.endOf(now);
      queue.add(job);
    };
    queue.add(job);
    for (const ms of otherMs) {
      now += ms;
      for (const task of deferred.splice(0)) task();
    }
    return found;
  }

  it('gives jobs more time while every tick is long', () => {
    expect(budgets([30, 30, 500, 500, 1, 1, 1])).toEqual([2, 20, 20, 200, 200, 200, 2]);
  });

  it('ignores a single pause', () => {
    expect(budgets([1, 500, 1])).toEqual([2, 2, 2]);
  });
});
