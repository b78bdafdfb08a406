import { describe, expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { ENDING_RACES, type EndingRace, endingRace } from '../runs/ending-races.run.js';

describe.each(Object.keys(ENDING_RACES) as EndingRace[])('if %s', (race) => {
  it.each([...ENDING_RACES[race].setups])('ends only the intended registration, with %s', async (setup) => {
    for (const seed of seeds(/crashes|first attempt/.test(race) ? 8 : 2)) {
      const { violations, story } = await endingRace(seed, race, setup);
      expect(violations, `seed ${seed}\n${story.slice(-60).join('\n')}`).toEqual([]);
    }
  });
});
