import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import type { DrainReport } from '../../../../lib/kernel/handoff/drain-report.js';
import type { DieReason } from '../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { KernelSwarm, workerType, type KernelSwarmNode } from '../assembly/support/kernel-swarm.js';

const NAMES = 30;

/** The stop reasons of the current cluster's workers. */
const ended: DieReason[] = [];

async function swarmOfThree(): Promise<{ swarm: KernelSwarm; nodes: KernelSwarmNode[]; names: string[] }> {
  ended.length = 0;
  const swarm = new KernelSwarm();
  const nodes = await swarm.form(3, types(2));
  const names = Array.from({ length: NAMES }, (_, index) => `name-${index}`);
  for (const name of names)
    await swarm.settle(nodes[0]!.kernel.register(name, 'Once', undefined, {}), 20_000);
  return { swarm, nodes, names };
}

function types(size: number): { types: [ReturnType<typeof workerType>] } {
  return {
    types: [
      workerType('Once', { strategy: staticQuorumRing({ size }), die: (_, reason) => ended.push(reason) }),
    ],
  };
}

async function leave(swarm: KernelSwarm, node: KernelSwarmNode): Promise<DrainReport> {
  const report = await swarm.settle(node.kernel.drain({}));
  await swarm.settle(node.kernel.stop());
  swarm.nodes.splice(swarm.nodes.indexOf(node), 1);
  return report;
}

/** Adds a replacement node, and waits until it sees all three nodes. */
async function join(swarm: KernelSwarm, port: number, size = 2): Promise<void> {
  const fresh = swarm.boot({ ...types(size), port });
  await swarm.settle(fresh.started);
  await swarm.settle(fresh.kernel.ready({ nodes: 3 }));
}

describe('a leaving node under a quorum', () => {
  // A departed node keeps its seat until no lease can depend on its acknowledgments. Its replacement hosts
  // nothing until then, so the next node to leave would take the cluster below its quorum.
  it.each([0, 20, 60, 100, 500])(
    'hands off its workers before the previous replacement has a seat, with %i ms between deploy steps',
    async (pauseMs) => {
      const { swarm, nodes, names } = await swarmOfThree();
      let port = 7_100;
      for (const node of nodes) {
        const report = await leave(swarm, node);
        expect(report.left).toEqual([]);
        expect(report.tookMs).toBeLessThan(4_000);
        await join(swarm, port++);
        await swarm.scheduler.advance(pauseMs);
      }
      expect(ended.filter((reason) => reason !== 'moved' && reason !== 'drained')).toEqual([]);
      const echo = { pattern: 'echo', data: 7, timeoutMs: undefined, chain: [] };
      for (const name of names) expect(await swarm.outcome(swarm.nodes[0]!.kernel.call(name, echo))).toBe(7);
    },
  );

  // No other node acknowledges the third one, so its lease expires just before the new node becomes a voter.
  it("doesn't stop the third node's workers when two nodes leave in a row and a replacement has joined", async () => {
    const { swarm, nodes } = await swarmOfThree();
    await leave(swarm, nodes[0]!);
    await join(swarm, 7_100);
    const second = nodes[1]!;
    await swarm.settle(second.kernel.stop());
    swarm.nodes.splice(swarm.nodes.indexOf(second), 1);
    await swarm.scheduler.advance(10_000);
    expect(ended.filter((reason) => reason !== 'moved' && reason !== 'drained')).toEqual([]);
  });

  // This mimics a Kubernetes Deployment that starts several pods at once. The new nodes get no seats until
  // the old ones are gone, and the old ones don't go until their workers are handed off.
  it.each([
    [3, 2, 3],
    [3, 2, 2],
    [5, 3, 3],
    [5, 3, 5],
    [7, 4, 7],
  ])(
    'loses no state with %i nodes and a quorum of %i when %i nodes are replaced at once',
    async (...given) => {
      const [count, size, leaving] = given;
      ended.length = 0;
      const swarm = new KernelSwarm();
      const nodes = await swarm.form(count, types(size));
      const names = Array.from({ length: NAMES }, (_, index) => `name-${index}`);
      for (const name of names) await swarm.settle(nodes[0]!.kernel.register(name, 'Once', undefined, {}));
      const fresh = Array.from({ length: leaving }, () => swarm.boot(types(size)));
      await swarm.settle(Promise.all(fresh.map(({ kernel }) => kernel.ready({ nodes: count + leaving }))));
      const reports = await Promise.all(nodes.slice(0, leaving).map((node) => leave(swarm, node)));
      for (const { left, tookMs } of reports) {
        expect(left).toEqual([]);
        expect(tookMs).toBeLessThan(10_000);
      }
      expect(ended.filter((reason) => reason !== 'moved' && reason !== 'drained')).toEqual([]);
      await swarm.scheduler.advance(5_000);
      const echo = { pattern: 'echo', data: 7, timeoutMs: undefined, chain: [] };
      for (const name of names) {
        const { kernel } = fresh[0]!;
        expect(await swarm.outcome(kernel.call(name, echo))).toBe(7);
        expect(kernel.lookup(name)?.node).toBe(kernel.ownerOf(name, 'Once'));
      }
    },
  );

  it("doesn't wait for other nodes when the whole cluster shuts down", async () => {
    const { swarm, nodes } = await swarmOfThree();
    for (const { tookMs } of await Promise.all(nodes.map((node) => leave(swarm, node))))
      expect(tookMs).toBeLessThan(1_500);
  });

  it("stops its workers if a new node can't get an unreachable node's quorum seat", async () => {
    const { swarm, nodes } = await swarmOfThree();
    swarm.boot({ ...types(2), port: 7_100 });
    await swarm.scheduler.advance(2_000);
    swarm.crash(nodes[0]!);
    swarm.crash(nodes[1]!);
    await swarm.until(() => ended.includes('no-quorum'), 15_000);
  });

  it("promptly hands off a worker whose start fails while it's leaving", async () => {
    let creations = 0;
    let fail = (): void => undefined;
    const type = workerType('Device', {
      supervision: { restart: 'permanent', maxRestarts: 5, withinMs: 60_000 },
      create: () =>
        ++creations !== 2 ? {} : new Promise((_, reject) => (fail = () => reject(new Error('too late')))),
      handler: () => ({
        accepts: 'message',
        invoke: (_, __, context) => context.worker.fail(new Error('on purpose')),
      }),
    });
    const swarm = new KernelSwarm();
    const [node] = await swarm.form(2, { types: [type] });
    const kernel = node!.kernel;
    await swarm.settle(kernel.register(swarm.nameFor(node!), 'Device', undefined, {}), 20_000);
    await swarm.outcome(kernel.call('name-0', { pattern: 'x', data: 0, timeoutMs: undefined, chain: [] }));
    await swarm.until(() => creations === 2);
    const draining = kernel.drain({});
    await swarm.scheduler.advance(100);
    fail();
    const { tookMs, moved } = await swarm.settle(draining);
    expect(tookMs).toBeLessThan(1_000);
    expect(moved).toBe(1);
  });

  it('hands off its workers to the next node if the quorum size is 1', async () => {
    const swarm = new KernelSwarm();
    const [node] = await swarm.form(1, types(1));
    await swarm.settle(node!.kernel.register('name', 'Once', undefined, {}));
    await swarm.settle(swarm.boot(types(1)).kernel.ready({ nodes: 2 }));
    const report = await leave(swarm, node!);
    expect([report.moved, report.left]).toEqual([1, []]);
    expect(report.tookMs).toBeLessThan(1_000);
  });

  it("doesn't wait for nodes that are also leaving or have a different quorum size", async () => {
    const { swarm, nodes } = await swarmOfThree();
    await leave(swarm, nodes[0]!);
    await join(swarm, 7_100, 3);
    const report = await leave(swarm, nodes[1]!);
    expect(report.left.map(({ reason }) => reason)).toContain('no other node can host it');
    expect(report.tookMs).toBeLessThan(1_000);
  });
});
