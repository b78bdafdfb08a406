import { expect } from 'vitest';
import { seedsToRun } from '../../support/seeds.js';
import type { Outcome } from '../runs/outcome.js';

/** Expects no violations from the first `count` seeds. See `seedsToRun`. */
export async function expectClean(count: number, run: (seed: number) => Promise<Outcome>): Promise<void> {
  for (let seed = 0; seed < seedsToRun(count); seed++) {
    const { violations, story } = await run(seed);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
  }
}
