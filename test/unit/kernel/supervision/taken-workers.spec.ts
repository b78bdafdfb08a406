import { expect, it, vi } from 'vitest';
import { WorkerNotFoundError } from '../../../../lib/common/errors/index.js';
import { TakenWorkers } from '../../../../lib/kernel/supervision/taken-workers.js';
import type { Row } from '../../../../lib/kernel/registry/row.js';

/** Returns the seconds at which a taken worker is woken, with one look for unlinked nodes per second. */
async function wakesOf(errors: Error[], hasUnlinkedClusters = (_second: number) => false): Promise<number[]> {
  const wakes: number[] = [];
  let second = 0;
  const unlinkedClusters = { isAny: false };
  const taken = new TakenWorkers({
    unlinkedClusters,
    runtime: { now: () => second * 1_000 },
    rows: new Map(),
    host: { definition: () => ({}) },
    logger: { warn: vi.fn() },
    async wake() {
      wakes.push(second);
      const error = errors.shift();
      if (error) throw error;
    },
  } as never);
  taken.add({ name: 'lamp', type: 'Lamp' } as Row);
  for (; second < 100; second++) {
    unlinkedClusters.isAny = hasUnlinkedClusters(second);
    taken.check();
    await new Promise(setImmediate);
  }
  return wakes;
}

const outage = new Error('the store is unavailable');

it('repeats a failed wake with exponential backoff until it succeeds', async () => {
  expect(await wakesOf([outage, outage, outage])).toEqual([0, 1, 3, 7]);
});

it('delays the next wake while unlinked nodes are back', async () => {
  expect(await wakesOf([outage], (second) => second > 0 && second < 20)).toEqual([0, 20]);
});

it('forgets a worker that has been unregistered', async () => {
  expect(await wakesOf([outage, new WorkerNotFoundError('lamp')])).toEqual([0, 1]);
});
