// A cast or publish never announces a change that may not survive (guarantee P9).
import { describe, expect, it } from 'vitest';
import { announcedChanges, ENDINGS, SAVERS } from '../runs/announced-changes.run.js';

describe.each(SAVERS)('a worker with %s', (saver) => {
  it.each(ENDINGS)('drops and reports the casts whose save is cut off by %s', async (ending) => {
    for (const seed of [1, 2]) {
      const { violations } = await announcedChanges(seed, { saver, ending, blocksSaves: true });
      expect(violations).toEqual([]);
    }
  });

  it('sends all casts in a shutdown if saves work', async () => {
    const { violations } = await announcedChanges(1, { saver, ending: 'a shutdown', blocksSaves: false });
    expect(violations).toEqual([]);
  });
});
