import { describe, expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { forgottenFence, forgottenTakeover } from '../runs/forgotten-fences.run.js';

describe('a restarted node that has forgotten which nodes it fenced', () => {
  it.each([
    ["doesn't extend the lease of a node that it helped to fence", forgottenFence],
    ['lets the fenced node continue only under a new incarnation', forgottenTakeover],
  ])('%s', async (_, history) => {
    for (const seed of seeds(5)) {
      const { violations, story } = await history(seed);
      expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
    }
  });
});
