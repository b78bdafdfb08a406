// The long version of `test/network/history/history.spec.ts`. `SEEDS=10 FIRST_SEED=100` sets the seeds, and
// `npm run test:soak -- history -t 'ring, pauses'` selects a configuration.
import { beforeAll, describe, it } from 'vitest';
import { CONFIGURATIONS, CONTROL } from '../network/history/support/configurations.js';
import { expectGuarantee, expectLostWrites } from '../network/history/support/run.js';
import { clearLeftovers } from '../network/support/laboratory.js';
import { skipReason } from '../network/support/skip-reason.js';
import { seeds } from '../support/seeds.js';

beforeAll(async () => {
  if (skipReason !== undefined) throw new Error(skipReason);
  await clearLeftovers();
});

describe.concurrent('the history of real processes', () => {
  for (const seed of seeds(3)) {
    const options = { seed, callsPerSecond: 200 };
    for (const [name, configuration] of Object.entries(CONFIGURATIONS))
      it(`keeps its guarantee: ${name}, seed ${seed}`, (test) =>
        expectGuarantee(test, configuration, options));

    it(`shows lost writes with durability 'moves', seed ${seed}`, (test) =>
      expectLostWrites(test, CONTROL, options));
  }
});
