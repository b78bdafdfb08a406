import { describe, expect, it } from 'vitest';
import { runInSlices, type Steps } from '../../../../lib/common/runtime/steps.js';
import { SteppedSlices } from './support/stepped-slices.js';

function* countTo(limit: number, error?: Error): Steps<number> {
  for (let count = 0; count < limit; count++) yield;
  if (error) throw error;
  return limit;
}

describe('runInSlices', () => {
  const error = new Error('failed');

  it('settles a short computation synchronously', () => {
    const { runtime } = new SteppedSlices();
    expect(runInSlices(runtime, countTo(3))).toBe(3);
    expect(() => runInSlices(runtime, countTo(3, error))).toThrow(error);
  });

  it('settles a long computation after its last slice', async () => {
    const slices = new SteppedSlices();
    const results = [countTo(100), countTo(100, error)].map(async (steps) =>
      runInSlices(slices.runtime, steps),
    );
    slices.finish();
    expect(await Promise.allSettled(results)).toEqual([
      { status: 'fulfilled', value: 100 },
      { status: 'rejected', reason: error },
    ]);
  });
});
