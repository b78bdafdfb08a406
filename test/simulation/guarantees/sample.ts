import { expect } from 'vitest';
import { type GUARANTEES, planOf, textOf } from './plan.js';
import { testGuarantee } from './run.js';

/** Runs one seed of the guarantee test in a spec. */
export async function expectGuarantee(guarantee: (typeof GUARANTEES)[number], seed: number): Promise<void> {
  const plan = planOf(guarantee, seed);
  // A large cluster would take as long as all other seeds together.
  const small = plan.workers === '1500' ? ({ ...plan, workers: '40' } as const) : plan;
  const { violations } = await testGuarantee(guarantee, seed, small);
  expect(violations, `${guarantee} --seeds 1 --first ${seed} --plain ${textOf(small)}`).toEqual([]);
}
