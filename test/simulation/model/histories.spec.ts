import { describe, expect, it } from 'vitest';

import { seeds } from '../../support/seeds.js';
import { runKindsOf } from './run-kinds.js';

/** A few seeds for everyday testing. `npm run simulate` runs thousands on all cores. */
const SEEDS = seeds(60);
const KINDS = [...new Set(SEEDS.flatMap(runKindsOf).map(({ name }) => name))];
const TIMEOUT_MS = 7_200_000;

describe(`simulation runs over ${SEEDS.length} seeds`, () => {
  it.each(KINDS)('keep all guarantees: %s', { timeout: TIMEOUT_MS }, async (kind) => {
    for (const seed of SEEDS) {
      const report = await runKindsOf(seed)
        .find(({ name }) => name === kind)
        ?.check(seed);
      if (report) expect.fail(report);
    }
  });
});
