// Tests the oracles: each injected bug must cause a violation in a run that is clean without it.
import { afterEach, describe, expect, it, vi } from 'vitest';
import { handoffMutations } from './handoff.mutations.js';
import { messageMutations } from './message.mutations.js';
import { registryMutations } from './registry.mutations.js';
import { stateMutations } from './state.mutations.js';
import { workMutations } from './work.mutations.js';

const MUTATIONS = [
  ...registryMutations,
  ...handoffMutations,
  ...messageMutations,
  ...stateMutations,
  ...workMutations,
];
/** The first seed detects most mutations. The others allow for code changes that alter a run's timing. */
const MAX_SEEDS = 20;
/** Long enough to try all seeds on a busy machine. */
const TIMEOUT_MS = 600_000;

describe('the simulation detects a node that', () => {
  afterEach(() => {
    vi.restoreAllMocks();
  });

  it.each(MUTATIONS)('$name', { timeout: TIMEOUT_MS }, async ({ violation, run, inject }) => {
    const others: string[] = [];
    for (let seed = 1; seed <= MAX_SEEDS; seed++) {
      inject();
      const mutated = await run(seed);
      vi.restoreAllMocks();
      if (mutated.violations.some((found) => violation.test(found))) {
        const { violations, story } = await run(seed);
        expect(violations, `without the mutation, seed ${seed}\n${story.join('\n')}`).toEqual([]);
        return;
      }
      others.push(...mutated.violations.map((found) => `seed ${seed}: ${found}`));
    }
    const summary = `no violation matched ${String(violation)} in ${MAX_SEEDS} seeds; found:`;
    expect.fail([summary, ...others.slice(0, 20)].join('\n'));
  });
});
