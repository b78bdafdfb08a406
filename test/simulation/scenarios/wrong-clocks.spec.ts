import { describe, expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import type { Outcome } from '../runs/outcome.js';
import { CLOCK_FAULTS, skewedRetries, workOnWrongClocks } from '../runs/wrong-clocks.run.js';

const MINUTE = 60_000;

async function expectClean(count: number, run: (seed: number) => Promise<Outcome>): Promise<void> {
  for (const seed of seeds(count)) {
    const { violations, story } = await run(seed);
    expect(violations, `seed ${seed}\n${story.join('\n')}`).toEqual([]);
  }
}

describe('a retried call is applied once, and gets its reply', () => {
  it('from a successor whose clock differs', () => expectClean(12, skewedRetries));

  it('if its caller takes 15 minutes to retry it there', () =>
    expectClean(1, (seed) => skewedRetries(seed, { skewMs: 60 * MINUTE, pauseMs: 15 * MINUTE })));

  it('if the latest release has saved its record', () =>
    expectClean(4, (seed) => skewedRetries(seed, { released: 'first' })));

  it.each(['first', 'successor'] as const)(
    'after 2 minutes, if the clocks agree and the %s host runs the latest release',
    (released) => expectClean(2, (seed) => skewedRetries(seed, { released, skewMs: 0, pauseMs: 2 * MINUTE })),
  );
});

it.each(CLOCK_FAULTS)('stalls no task or repeating reminder with the clock fault "%s"', (fault) =>
  expectClean(6, (seed) => workOnWrongClocks(seed, fault)),
);
