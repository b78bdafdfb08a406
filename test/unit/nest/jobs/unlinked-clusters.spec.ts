// Jobs on two nodes that share a store, but never link.
import { expect, it } from 'vitest';
import { memoryStore } from '../../../../lib/testing/index.js';
import { JobSwarm, type JobSwarmOptions } from './support/job-swarm.js';

async function unlinkedPair(options: JobSwarmOptions) {
  const swarm = new JobSwarm({ ...options, hasStore: true, boot: { store: memoryStore(), discovery: [] } });
  const old = swarm.boot();
  await swarm.advance(2_300);
  // The clocks must not decide which node came first.
  const next = swarm.boot({ wallAheadMs: -5_000 });
  await swarm.advance(15_000);
  return { swarm, old, next };
}

async function singletonPair() {
  const signals: AbortSignal[] = [];
  const pair = await unlinkedPair({ consume: (signal) => void signals.push(signal) });
  return { ...pair, running: () => signals.map(({ aborted }) => !aborted) };
}

it('leaves a cron job to the first node until that has crashed', async () => {
  const { swarm, old, next } = await unlinkedPair({});
  expect(new Set(swarm.runs.map(({ node }) => node))).toEqual(new Set([old.key]));
  expect(next.kernel.lookup('@SwarmCron Reports.send')).toBeUndefined();
  swarm.crash(old);
  await swarm.until(() => swarm.runs.at(-1)?.node === next.key, 8_000);
});

it('starts a singleton once the first node has left', async () => {
  const { swarm, old, running } = await singletonPair();
  expect(running()).toEqual([true]);
  await swarm.stop(old);
  await swarm.advance(1_100);
  expect(running()).toEqual([false, true]);
});

it('aborts the singleton of a node that was paused, until the other one has left', async () => {
  const { swarm, old, next, running } = await singletonPair();
  swarm.pause(old);
  await swarm.advance(10_000);
  swarm.resume(old);
  await swarm.advance(1_100);
  expect(running()).toEqual([false, true]);
  await swarm.stop(next);
  await swarm.advance(1_100);
  expect(running()).toEqual([false, false, true]);
});
