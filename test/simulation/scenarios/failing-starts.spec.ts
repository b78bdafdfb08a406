import { describe, it } from 'vitest';
import { combinations } from '../../support/combinations.js';
import { expectClean } from './expect-clean.js';
import { FAILING_CODES } from '../harness/versioned-lists.js';
import { replacedWhileBlocked, replacedWhileFailing } from '../runs/failing-starts.run.js';

const SEEDS = Number(process.env['SEEDS'] ?? 1);

describe.each(['replicas', 'quorum'] as const)('with %s, replacing all nodes', (setup) => {
  const codes = setup === 'quorum' ? combinations(FAILING_CODES) : FAILING_CODES;
  it.each(codes)('keeps the state of a worker whose onWorkerStart is %s', (code) =>
    expectClean(SEEDS, (seed) => replacedWhileFailing(seed, setup, code)),
  );
});

it.each([
  ['replicas', 'a slow search'],
  ['quorum', 'a lost lease'],
  ['quorum', 'an aborted search'],
] as const)('keeps the state of a blocked worker with %s, despite %s', (setup, trouble) =>
  expectClean(SEEDS, (seed) => replacedWhileBlocked(seed, setup, trouble)),
);
