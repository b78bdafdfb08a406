import { describe, expect, it } from 'vitest';
import {
  ring,
  staticQuorumRing,
  type DistributionStrategy,
  type PlaceableNode,
} from '../../../../lib/kernel/distribution/index.js';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import { KernelSwarm, workerType } from '../assembly/support/kernel-swarm.js';

const NAMES = Array.from({ length: 60 }, (_, index) => `name-${index}`);
const CALL = { pattern: 'add', data: undefined, timeoutMs: 2_000, chain: [] };

/** A custom strategy, as an application might define. */
const byNumber: DistributionStrategy = {
  place: (nodes: readonly PlaceableNode[]) => ({
    nodeFor: (name: string) => nodes[Number(name.split('-')[1]) % nodes.length]?.id,
  }),
};

/** Returns a worker type that counts its messages and keeps the count across moves. */
function counter(strategy: DistributionStrategy) {
  return workerType('Device', {
    strategy,
    create: () => ({ total: 0 }),
    begin: (instance) => resume((instance as { total: number }).total),
    end: (instance, total) => void ((instance as { total: number }).total = total as number),
    handler: () => ({ accepts: 'message', invoke: (instance) => ++(instance as { total: number }).total }),
  });
}

describe("a deploy that changes a class's strategy", () => {
  it.each([
    ['ring() to a custom strategy', ring(), byNumber],
    ['a custom strategy to ring()', byNumber, ring()],
    ['ring() to a quorum', ring(), staticQuorumRing({ size: 2 })],
  ])("loses no state and doesn't stall drains when changing from %s", async (_, before, after) => {
    const swarm = new KernelSwarm();
    const old = await swarm.form(3, { types: [counter(before)] });
    for (const name of NAMES) await swarm.settle(old[0]!.kernel.register(name, 'Device', undefined, {}));
    let calls = 0;
    for (const [index, leaver] of old.entries()) {
      const fresh = swarm.boot({ types: [counter(after)], port: 7_100 + index });
      await swarm.settle(fresh.kernel.ready({ nodes: 4 }));
      const report = await swarm.settle(leaver.kernel.drain({}));
      expect(report.left).toEqual([]);
      // This is well under the timeout, even though the new nodes need their first leases.
      expect(report.tookMs).toBeLessThan(10_000);
      await swarm.settle(leaver.kernel.stop());
      swarm.nodes.splice(swarm.nodes.indexOf(leaver), 1);
      calls++;
      for (const name of NAMES) expect(await swarm.outcome(fresh.kernel.call(name, CALL))).toBe(calls);
    }
    await swarm.settle(Promise.all(swarm.nodes.map(({ kernel }) => kernel.settled({}))));
    const [{ kernel }] = swarm.nodes as [(typeof swarm.nodes)[0]];
    for (const name of NAMES) expect(kernel.lookup(name)?.node).toBe(kernel.ownerOf(name, 'Device'));
  });
});
