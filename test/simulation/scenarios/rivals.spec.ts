import { describe, expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { RIVAL_SCHEDULES, rivals } from '../runs/rival-activations.run.js';

describe.each([false, true])('replicated state (conflict hook: %s)', (hasHook) => {
  it.each(RIVAL_SCHEDULES)('loses no acknowledged change unreported: %s', async (schedule) => {
    for (const seed of seeds(4))
      expect((await rivals(seed, schedule, hasHook)).violations, `seed ${seed}`).toEqual([]);
  });
});
