// Checks that long-lived nodes forget the workers and peers that are gone.
import { expect, it, onTestFinished } from 'vitest';
import { AppSwarm } from '../e2e/support/app-swarm.js';
import { PATIENT } from '../e2e/support/patience.js';
import { waitUntil } from '../support/wait-until.js';

const LIFECYCLES = 300_000;
/** The third node is replaced after this many. */
const ROUND = 10_000;
/** By then, each node's tombstones and its log of registry changes have reached their limits of 65,536 entries. */
const WARM_UP = 100_000;
const MAX_GROWTH = 1.1;

it(`keeps the heap flat through ${LIFECYCLES} lifecycles and node restarts`, async () => {
  const swarm = await AppSwarm.boot(1, {
    app: 'lifecycles.app',
    execArgv: ['--expose-gc'],
    env: { OPTIONS: JSON.stringify({ ...PATIENT, callTimeoutMs: 120_000 }) },
  });
  onTestFinished(() => swarm.end());
  const app = swarm.apps[0]!;
  const heaps = new Map<number, number>();
  for (let first = 0; first < LIFECYCLES; first += ROUND) {
    await app.ask('place', first, ROUND);
    await waitUntil(async () => (await app.ask('count')) === 0, 'all workers are asleep');
    await app.ask('end', first, ROUND);
    const heap = await app.ask<number>('heap');
    heaps.set(first + ROUND, heap);
    console.log(`${first + ROUND} lifecycles: ${(heap / 1e6).toFixed(1)} MB`);
  }
  expect(heaps.get(LIFECYCLES)! / heaps.get(WARM_UP)!).toBeLessThan(MAX_GROWTH);
});
