import { expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { overloadedLedger } from '../runs/overloaded-ledger.run.js';

it('keeps an overloaded worker replying, and refuses only calls that were never applied', async () => {
  for (const seed of seeds(6)) {
    const { violations, story } = await overloadedLedger(seed);
    expect(violations, `seed ${seed}\n${story.slice(-100).join('\n')}`).toEqual([]);
  }
});
