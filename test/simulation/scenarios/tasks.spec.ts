import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { TASK_SETUPS, tasks } from '../runs/tasks.run.js';

it.each(TASK_SETUPS)('finishes every task, and applies its updates once, with %s', async (setup) => {
  let repeats = 0;
  for (const seed of seeds(3)) {
    const outcome = await tasks(seed, setup);
    expect(outcome.violations, `seed ${seed}\n${outcome.story.join('\n')}`).toEqual([]);
    repeats += outcome.repeats;
  }
  expect(repeats).toBeGreaterThan(0);
});
