import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { outputs, SUBSCRIPTION_SETUPS, subscriptions } from '../runs/subscriptions.run.js';

it.each(SUBSCRIPTION_SETUPS)('delivers every saved change to subscribers with %s', async (setup) => {
  for (const seed of seeds(4)) {
    const { violations, story, events, laterSnapshots } = await subscriptions(seed, setup);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
    expect(events, `seed ${seed}`).toBeGreaterThan(0);
    expect(laterSnapshots, `seed ${seed}`).toBeGreaterThan(0);
  }
});

it.each(SUBSCRIPTION_SETUPS)("delivers an output's saved items once and in order with %s", async (setup) => {
  for (const seed of seeds(2)) {
    const { violations, story, completions } = await outputs(seed, setup);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
    expect(completions, `seed ${seed}`).toBeGreaterThan(0);
  }
});
