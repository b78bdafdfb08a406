import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { ENDING_SETUPS, endings } from '../runs/endings.run.js';

it.each(ENDING_SETUPS)('shows exactly the writes since the last ending, with %s', async (setup) => {
  for (const seed of seeds(10)) {
    const { violations, incarnations, story } = await endings(seed, setup);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
    expect(incarnations, `seed ${seed}`).toBeGreaterThan(15);
  }
});
