import { describe, expect, it } from 'vitest';
import { ShuttingDownError } from '../../../../lib/common/errors/index.js';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import type { DieReason } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

const NOTICE_MS = 5_000;
const LEASE_MS = 3_000;
const echo = { pattern: 'echo', data: 7, timeoutMs: undefined, chain: [] };
const NAMES = Array.from({ length: 30 }, (_, index) => `name-${index}`);

async function swarmOf(count: number): Promise<{ swarm: KernelSwarm; nodes: KernelSwarmNode[] }> {
  const swarm = new KernelSwarm();
  const nodes = await swarm.form(count);
  for (const name of NAMES) await swarm.settle(nodes[0]!.kernel.register(name, 'Device', undefined, {}));
  return { swarm, nodes };
}

/** Performs each operation that an incoming request might use, and returns the results. */
async function requests(swarm: KernelSwarm, { kernel }: KernelSwarmNode, fresh: string): Promise<unknown[]> {
  const known = NAMES[0]!;
  const ref = kernel.lookup(known);
  kernel.cast(known, { pattern: 'echo', data: 1 });
  return [
    ref && 'found',
    await swarm.outcome(kernel.call(known, echo)),
    await swarm.outcome(kernel.register(fresh, 'Device', undefined, {}).then(() => 'registered')),
    await swarm.outcome(kernel.call(fresh, echo)),
    await swarm.outcome(kernel.joinGroup('group', fresh)),
    kernel.publish('group', 'echo', 1),
    await swarm.outcome(kernel.locate(fresh, {}).then((row) => row && 'located')),
    await swarm.outcome(kernel.unregister(fresh)),
  ];
}
const SERVED = ['found', 7, 'registered', 7, 'ok', 1, 'located', true];

describe('a leaving node whose HTTP server still receives requests', () => {
  it('hands off its workers immediately, and serves requests through other nodes until its server closes', async () => {
    const { swarm, nodes } = await swarmOf(3);
    const [leaving] = nodes;
    const { kernel } = leaving!;
    kernel.serveRequestsFor(NOTICE_MS);
    const began = swarm.scheduler.now;
    let isHandedOff = false;
    const handedOff = kernel.handOff().then(() => (isHandedOff = true));
    await swarm.scheduler.advance(500);
    const { id } = kernel.self;
    expect(NAMES.filter((name) => nodes[1]!.kernel.lookup(name)?.node === id)).toEqual([]);
    expect(await requests(swarm, leaving!, 'fresh-1')).toEqual(SERVED);
    expect(isHandedOff).toBe(false);
    await swarm.settle(handedOff);
    expect(swarm.scheduler.now - began).toBeGreaterThanOrEqual(NOTICE_MS);
    // The server is closing, and in-flight requests are still served.
    await swarm.scheduler.advance(2_000);
    expect(await requests(swarm, leaving!, 'fresh-2')).toEqual(SERVED);
    await swarm.settle(kernel.stop());
    expect(await swarm.outcome(kernel.call(NAMES[0]!, echo))).toBe('ERR_SWARM_SHUTTING_DOWN');
    const { moved, left, tookMs } = await kernel.drain({});
    expect([moved > 0, left]).toEqual([true, []]);
    expect(tookMs, "time spent serving requests doesn't count toward the drain").toBeLessThan(1_000);
    await swarm.scheduler.advance(100);
    expect(nodes[1]!.kernel.nodes()).toHaveLength(2);
  });

  it('forwards registrations that were in progress when it started to leave', async () => {
    const { swarm, nodes } = await swarmOf(2);
    const { kernel } = nodes[0]!;
    const names = Array.from({ length: 20 }, (_, index) => `late-${index}`);
    const registered = names.map((name) => kernel.register(name, 'Device', undefined, {}));
    kernel.serveRequestsFor(NOTICE_MS);
    void kernel.handOff();
    await swarm.settle(Promise.all(registered));
    await swarm.settle(kernel.stop());
    for (const name of names) expect(await swarm.outcome(nodes[1]!.kernel.call(name, echo))).toBe(7);
  });

  it('leaves within the drain timeout, even if its server never closes', async () => {
    const { swarm, nodes } = await swarmOf(2);
    const { kernel } = nodes[0]!;
    kernel.serveRequestsFor(60_000);
    void kernel.handOff();
    await swarm.scheduler.advance(25_000);
    expect(nodes[1]!.kernel.nodes()).toHaveLength(1);
    expect(await swarm.outcome(kernel.call(NAMES[0]!, echo))).toBe('ERR_SWARM_SHUTTING_DOWN');
  });

  it("keeps its workers running while it's alone, and hands them off when a node joins", async () => {
    const { swarm, nodes } = await swarmOf(1);
    const { kernel } = nodes[0]!;
    kernel.serveRequestsFor(NOTICE_MS);
    void kernel.handOff();
    await swarm.scheduler.advance(500);
    expect(await swarm.outcome(kernel.call(NAMES[0]!, echo))).toBe(7);
    const fresh = swarm.boot();
    await swarm.settle(fresh.started);
    const { moved, left } = await swarm.settle(kernel.drain({}));
    expect([moved, left]).toEqual([NAMES.length, []]);
    for (const name of NAMES) expect(await swarm.outcome(fresh.kernel.call(name, echo))).toBe(7);
  });

  it('frees the names of its pinned objects before waiting for its server', async () => {
    const { swarm, nodes } = await swarmOf(2);
    const [leaving, other] = nodes;
    const { kernel } = leaving!;
    await swarm.settle(kernel.registerLocal('client', workerType('Client'), {}));
    kernel.serveRequestsFor(NOTICE_MS);
    const handedOff = kernel.handOff();
    await swarm.scheduler.advance(1_000);
    expect(await swarm.outcome(other!.kernel.call('client', echo)), 'the connection is still open').toBe(7);
    await swarm.settle(handedOff);
    await swarm.scheduler.advance(100);
    await swarm.settle(other!.kernel.registerLocal('client', workerType('Client'), {}));
    expect(await swarm.outcome(kernel.call('client', echo))).toBe(7);
    await swarm.settle(kernel.stop());
  });

  it('serves its last requests after leaving a worker behind, which then restarts elsewhere', async () => {
    const swarm = new KernelSwarm();
    const stubborn = workerType('Device', {
      begin: async () => {
        throw new Error('not now');
      },
    });
    const [leaving, other] = await swarm.form(2, { types: [stubborn] });
    const name = swarm.nameFor(leaving!);
    await swarm.settle(leaving!.kernel.register(name, 'Device', undefined, {}));
    leaving!.kernel.serveRequestsFor(NOTICE_MS);
    const handedOff = leaving!.kernel.handOff();
    await swarm.scheduler.advance(NOTICE_MS - 100);
    expect(await swarm.outcome(other!.kernel.call(name, echo)), 'the worker keeps running').toBe(7);
    await swarm.settle(handedOff);
    await swarm.scheduler.advance(1_000);
    await swarm.settle(leaving!.kernel.register('remote', 'Device', undefined, {}));
    expect(await swarm.outcome(leaving!.kernel.call('remote', echo))).toBe(7);
    await expect(leaving!.kernel.call(name, echo)).rejects.toThrow(ShuttingDownError);
    await swarm.settle(leaving!.kernel.stop());
    await swarm.scheduler.advance(1_000);
    expect(other!.kernel.lookup(name)?.node).toBe(other!.kernel.self.id);
  });

  // A leaving node's seat is freed only once it's gone. Until then, its replacement hosts nothing.
  it.each([
    [3, 2, 5_000],
    [3, 2, 1_000],
    [5, 3, 1_000],
  ])(
    'gives up its seat for a new node: %i nodes, a quorum of %i, %i ms between departures',
    async (...given) => {
      const [count, size, pauseMs] = given;
      const ended: DieReason[] = [];
      const types = [
        workerType('Once', { strategy: staticQuorumRing({ size }), die: (_, reason) => ended.push(reason) }),
      ];
      const swarm = new KernelSwarm();
      const nodes = await swarm.form(count, { types });
      for (const name of NAMES) await swarm.settle(nodes[0]!.kernel.register(name, 'Once', undefined, {}));
      const stopped: Array<Promise<unknown>> = [];
      let fresh = nodes[0]!;
      for (const [index, { kernel }] of nodes.entries()) {
        fresh = swarm.boot({ types });
        await swarm.settle(fresh.started);
        await swarm.scheduler.advance(pauseMs);
        kernel.serveRequestsFor(NOTICE_MS);
        stopped.push(kernel.handOff().then(() => kernel.stop()));
        const began = swarm.scheduler.now;
        await swarm.settle(fresh.kernel.register(`fresh-${index}`, 'Once', undefined, {}));
        // A seat is freed once no lease can depend on its previous holder, which can take two lease periods.
        expect(swarm.scheduler.now - began).toBeLessThan(2 * LEASE_MS);
        // If the next node is replaced within the notice period, the leaving node can't serve calls for that
        // long.
        const caller = pauseMs < NOTICE_MS ? fresh.kernel : kernel;
        for (const name of NAMES) expect(await swarm.outcome(caller.call(name, echo))).toBe(7);
      }
      await swarm.settle(Promise.all(stopped));
      expect(ended.filter((reason) => reason !== 'moved' && reason !== 'drained')).toEqual([]);
      for (const { kernel } of nodes) expect((await kernel.drain({})).left).toEqual([]);
      for (const name of NAMES) expect(await swarm.outcome(fresh.kernel.call(name, echo))).toBe(7);
    },
  );
});
