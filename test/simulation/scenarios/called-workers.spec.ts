// After a crash, the workers that messages are waiting for restart first.
import { afterEach, describe, expect, it, vi } from 'vitest';
import * as slices from '../../../lib/common/runtime/slices.js';
import { staticQuorumRing } from '../../../lib/kernel/distribution/index.js';
import { Orphans } from '../../../lib/kernel/registry/orphans.js';
import { seeds } from '../../support/seeds.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { runKindsOf } from '../model/run-kinds.js';
import { replaceFunction, replaceMethod } from '../mutations/mutation.interface.js';

const START_MS = 100;

afterEach(() => void vi.restoreAllMocks());

/** Marking a dead node's rows as orphans takes no virtual time. This makes each row take `ms`. */
function markSlowly(ms: number): void {
  let isMarking = false;
  replaceMethod(Orphans, Orphans.prototype.nodeDied, (_, original: (...args: unknown[]) => void, ...args) => {
    isMarking = true;
    original(...args);
    isMarking = false;
  });
  replaceFunction(slices, slices.runSliced, (original, runtime, items, work, done) => {
    if (!isMarking) return original(runtime, items, work, done);
    isMarking = false;
    const iterator = items[Symbol.iterator]();
    const step = (): void => {
      const next = iterator.next();
      if (next.done || work(next.value) === false) done?.();
      else runtime.after(ms, step);
    };
    return step();
  });
}

/** Crashes a node with many workers, calls the last ones from another node, and returns how long the replies took. */
async function waitAfterCrash(
  workers: number,
  strategy?: ReturnType<typeof staticQuorumRing>,
): Promise<number> {
  const names = namesWhere(workers, (home) => home(7000, 7001, 7002) === 7002);
  let isSlow = false;
  const start = () =>
    isSlow ? new Promise((done) => swarm.scheduler.schedule(swarm.now + START_MS, () => done(0))) : 0;
  const swarm: SimulatedSwarm = new SimulatedSwarm({
    seed: 1,
    latencyMs: () => 1,
    definitions: () => new Map([['Device', workerType('Device', { start, strategy })]]),
  });
  await swarm.form(3);
  await swarm.advance(5_000);
  const { kernel } = swarm.nodes[0]!;
  await swarm.settle(Promise.all(names.map((name) => kernel.register(name, 'Device', undefined, {}))));
  isSlow = true;
  swarm.crash(swarm.nodes[2]!);
  const crashedAt = swarm.now;
  await swarm.advance(5);
  const call = (name: string) =>
    kernel.call(name, { pattern: 'echo', data: name, timeoutMs: 60_000, chain: [] });
  const called = names.slice(-10);
  expect(await swarm.settle(Promise.all(called.map(call)))).toEqual(called);
  const tookMs = swarm.now - crashedAt;
  // Both survivors own some of them.
  expect(new Set(called.map((name) => kernel.lookup(name)?.node)).size).toBe(2);
  return tookMs;
}

describe.each([
  ['ring()', undefined],
  ['a quorum', staticQuorumRing({ size: 2 })],
])('with %s', (_, strategy) => {
  it('replies as quickly after the crash of a large node as of a small one', async () => {
    markSlowly(10);
    const [small, large] = [await waitAfterCrash(10, strategy), await waitAfterCrash(800, strategy)];
    expect(large).toBeLessThan(small + START_MS);
  });
});

it.each(seeds(12))('keeps all guarantees while rows are marked slowly (seed %i)', async (seed) => {
  markSlowly(20);
  expect(await runKindsOf(seed)[0]!.check(seed)).toBeUndefined();
});
