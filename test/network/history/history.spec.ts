// `npm run test:soak -- history` runs every configuration with all of its faults, and with the default timeouts.
import { describe, it } from 'vitest';
import { PATIENCE_MS } from '../../e2e/support/patience.js';
import { combinations } from '../../support/combinations.js';
import { skipReason } from '../support/skip-reason.js';
import { seeds } from '../../support/seeds.js';
import { type Configuration, CONFIGURATIONS, CONTROL } from './support/configurations.js';
import type { Fault } from './support/faults.js';
import { expectGuarantee, expectLostWrites } from './support/run.js';

/** On a busy machine, a stall must not count as a second failure, which the guarantees don't cover. */
const TIMEOUTS = { suspectAfterMs: 8_000, callTimeoutMs: PATIENCE_MS, registerTimeoutMs: PATIENCE_MS };

type Sample = ReadonlyArray<readonly [keyof typeof CONFIGURATIONS, readonly Fault[]]>;

const MAIN: Sample = [
  ['ring, pauses', ['pause', 'kill']],
  ['quorum of 3 nodes', ['partition', 'kill']],
  ['store, beside the latest release', ['partition', 'kill']],
  ['endings, store, PostgreSQL', ['partition', 'kill']],
  ['unfit nodes, store, PostgreSQL', ['database loss']],
  ['links, store', ['database crash', 'kill']],
  ['ring, late discovery with minNodes', ['late discovery', 'deploy']],
];

const OTHERS: Sample = [
  ['store, Redis', ['partition with resets', 'kill']],
  ['store, MySQL with collections', ['partition', 'database crash']],
  ['store, MongoDB with collections', ['kill', 'partition with the primary']],
  ['endings, ring', ['pause', 'kill during a drain']],
  ['endings, store, Redis', ['pause', 'kill']],
  ['unfit nodes, ring', ['clock jump', 'wrong clock at start']],
  ['ring, late discovery', ['late discovery']],
];

function patient(configuration: Configuration, faults = configuration.faults): Configuration {
  return { ...configuration, faults, module: { ...TIMEOUTS, ...configuration.module } };
}

// `test/network` fails in CI if it can't build a network.
describe.skipIf(skipReason !== undefined).concurrent('the history of real processes', () => {
  for (const seed of seeds(1)) {
    const options = { seed, callsPerSecond: 50 };
    for (const [name, faults] of combinations([...MAIN, ...OTHERS], ...MAIN))
      it(`keeps its guarantee: ${name} (${faults.join(', ')}), seed ${seed}`, (test) =>
        expectGuarantee(test, patient(CONFIGURATIONS[name], faults), options));

    it(`shows lost writes with durability 'moves', seed ${seed}`, (test) =>
      expectLostWrites(test, patient(CONTROL), options));
  }
});
