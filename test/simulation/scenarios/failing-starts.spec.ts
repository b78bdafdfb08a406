import { describe, expect, it } from 'vitest';
import { FAILING_CODES } from '../harness/versioned-lists.js';
import { replacedWhileBlocked, replacedWhileFailing } from '../runs/failing-starts.run.js';
import type { Outcome } from '../runs/outcome.js';

const SEEDS = Number(process.env['SEEDS'] ?? 1);

async function expectClean(run: (seed: number) => Promise<Outcome>): Promise<void> {
  for (let seed = 0; seed < SEEDS; seed++) {
    const { violations, story } = await run(seed);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
  }
}

describe.each(['replicas', 'quorum'] as const)('with %s, replacing all nodes', (setup) => {
  it.each(FAILING_CODES)('keeps the state of a worker whose onWorkerStart is %s', (code) =>
    expectClean((seed) => replacedWhileFailing(seed, setup, code)),
  );
});

it.each([
  ['replicas', 'a slow search'],
  ['quorum', 'a lost lease'],
  ['quorum', 'an aborted search'],
] as const)('keeps the state of a blocked worker with %s, despite %s', (setup, trouble) =>
  expectClean((seed) => replacedWhileBlocked(seed, setup, trouble)),
);
