import { describe, expect, it } from 'vitest';
import { runSliced } from '../../../../lib/common/runtime/slices.js';
import { ManualRuntime } from './support/manual-runtime.js';

/** The maximum time for which a long job may block the event loop. */
const MAX_BLOCKING_MS = 5;

describe('runSliced', () => {
  it('finishes a short job synchronously', () => {
    const seen: number[] = [];
    let done = false;
    runSliced(
      new ManualRuntime(),
      [1, 2, 3],
      (item) => void seen.push(item),
      () => (done = true),
    );
    expect(seen).toEqual([1, 2, 3]);
    expect(done).toBe(true);
  });

  it('yields to the event loop within 5 ms and resumes where it stopped', () => {
    const runtime = new ManualRuntime();
    const items = Array.from({ length: 10_000 }, (_, index) => index);
    const seen: number[] = [];
    const work = (item: number): void => {
      runtime.spend(0.02);
      seen.push(item);
    };
    let finishedAt = 0;
    runtime.measured(() => runSliced(runtime, items, work, () => (finishedAt = runtime.now())));
    expect(seen.length).toBeLessThan(items.length);
    runtime.pass(1_000);
    expect(seen).toEqual(items);
    expect(finishedAt).toBeGreaterThan(0);
    expect(runtime.longestTaskMs).toBeLessThanOrEqual(MAX_BLOCKING_MS);
  });

  it('checks the clock sooner after an item that counts as several', () => {
    const runtime = new ManualRuntime();
    let seen = 0;
    const work = (): number => {
      runtime.spend(1);
      seen++;
      return 8;
    };
    runtime.measured(() => runSliced(runtime, Array.from({ length: 100 }), work));
    runtime.pass(1_000);
    expect(seen).toBe(100);
    expect(runtime.longestTaskMs).toBeLessThanOrEqual(MAX_BLOCKING_MS);
  });

  it('calls done if the job stops early', () => {
    const runtime = new ManualRuntime();
    const seen: number[] = [];
    let done = 0;
    const untilThree = (item: number): boolean => seen.push(item) < 3;
    runSliced(runtime, [1, 2, 3, 4, 5], untilThree, () => done++);
    runtime.pass(10);
    expect(seen).toEqual([1, 2, 3]);
    expect(done).toBe(1);
  });

  it('calls done once if there are no items', () => {
    let done = 0;
    runSliced(
      new ManualRuntime(),
      [],
      () => undefined,
      () => done++,
    );
    expect(done).toBe(1);
  });
});
