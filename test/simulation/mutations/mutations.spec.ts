import { afterEach, describe, expect, it, vi } from 'vitest';
import type { SimulatedHistory } from './histories.js';
import type { Mutation } from './mutation.interface.js';
import { mutations } from './mutations.js';
import type { Outcome } from '../runs/outcome.js';

/** Generous, because after a code change, all of a mutation's seeds may have to be tried. */
const TIMEOUT_MS = 1_800_000;

/** Caches the outcomes of runs without a mutation, which several mutations share. */
const baselineOutcomes = new Map<string, Outcome>();

describe('the simulation detects a node that', () => {
  afterEach(() => {
    vi.restoreAllMocks();
  });

  it.each(mutations)('$name', { timeout: TIMEOUT_MS }, async (mutation) => {
    const { history, promise, firstSeed = 1, withinSeeds } = mutation;
    const found: string[] = [];
    for (let seed = firstSeed; seed < firstSeed + withinSeeds; seed++) {
      const { violations, story } = await withoutMutation(history, seed);
      expect(violations, `without the mutation, seed ${seed}\n${story.join('\n')}`).toEqual([]);
      const broken = await withMutation(mutation, seed);
      if (broken.some((violation) => promise.test(violation))) {
        if (seed > firstSeed + 2) console.info(`Set firstSeed to ${seed} to make this test faster.`);
        return;
      }
      found.push(...broken.map((violation) => `seed ${seed}: ${violation}`));
    }
    const tried = `${withinSeeds} seeds from ${firstSeed} under ${history.name}`;
    expect.fail(
      [`no violation matched ${String(promise)} in ${tried}; found:`, ...found.slice(0, 20)].join('\n'),
    );
  });
});

async function withoutMutation(history: SimulatedHistory, seed: number): Promise<Outcome> {
  const key = `${history.name} ${seed}`;
  const outcome = baselineOutcomes.get(key) ?? (await history.run(seed));
  baselineOutcomes.set(key, outcome);
  return outcome;
}

async function withMutation({ plant, history }: Mutation, seed: number): Promise<readonly string[]> {
  plant();
  const { violations } = await history.run(seed);
  vi.restoreAllMocks();
  return violations;
}
