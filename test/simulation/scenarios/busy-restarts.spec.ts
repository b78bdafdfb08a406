// A node or a worker restarts while a process is busy or paused.
import { expect, it, vi } from 'vitest';
import { FoundReplicas } from '../../../lib/kernel/durability/replicas/found-replicas.js';
import { Row, RowStatus } from '../../../lib/kernel/registry/row.js';
import { DurableTask } from '../../../lib/kernel/workers/api/durable-task.js';
import { rowContentOf } from '../../../lib/protocol/row-content.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

it.each([2, 3])(
  "keeps searching if the roster of %i nodes is from the node's own predecessor",
  async (size) => {
    const swarm = new SimulatedSwarm({ seed: 1, hasDatabase: true, hasStorePeers: true });
    await swarm.form(size);
    await swarm.advance(3_000);
    const writer = swarm.nodes.find((node) => partsOf(node).roster!['seen']?.node === node.kernel.self.id)!;
    const others = swarm.nodes.filter((node) => node !== writer);
    const { port } = writer.kernel.self;
    for (const other of others) swarm.pause(other);
    swarm.crash(writer);
    const { node, started } = swarm.boot(port);
    await swarm.advance(1_500);
    expect(node.kernel.self.status).toBe('joining');
    for (const other of others) swarm.resume(other);
    await swarm.settle(started);
    expect(node.kernel.nodes()).toHaveLength(size);
  },
);

it.each([
  ["that activation's state", 20, false],
  ["only an earlier activation's", 10, true],
])('judges a restart whose replica node is down, and whose host has %s', (_, fence, mayLack) => {
  const found = new FoundReplicas(1, (node) => (node === 'host' ? 1 : undefined));
  found.add({ fence, revision: 3, state: new Uint8Array() });
  found.trustedNodes.push('host');
  const row = { node: 'host', fence: 20, replicaNodes: ['paused'], lacksReplicas: true };
  expect(found.mayLackChangesOf(row)).toBe(mayLack);
});

it("holds new calls for as long as older ones may wait on a conflict's loser", async () => {
  const { swarm, host, successor, third, send } = await startNotebook({ isStored: true });
  const { router } = partsOf(third);
  for (const frame of ['onCall', 'onMarker'] as const)
    vi.spyOn(partsOf(host).router, frame).mockImplementation(() => undefined);
  void send('add', 'older');
  const loser = swarm.visibleRow(third, NAME)!;
  router.workerMoved(
    loser,
    new Row({ ...rowContentOf(loser), status: RowStatus.suspended }, successor.kernel.self.id),
  );
  await swarm.advance(20_000);
  expect(router.hasEarlierMessages(NAME)).toBe(true);
});

it("corrects a new node's time before it can start a worker", async () => {
  const { swarm, host, until } = await startNotebook({ isStored: true });
  const { node } = swarm.boot(undefined, undefined, -3_600_000);
  await until(() => partsOf(node)?.members.self.status === 'up');
  // A worker dates its idempotency keys back to this time, and its next host would then take them for expired.
  const [own, right] = [node, host].map((one) => partsOf(one).host['shared']!.clockBounds.read().latest);
  expect(Math.abs(own! - right!)).toBeLessThan(1_000);
});

it('resolves a restart that other restarts overtake while it waits for a step', async () => {
  const { swarm, host, third } = await startNotebook({
    isReplicated: true,
    tasks: [{ key: 'job', name: 'job' }],
    create: () => ({
      notes: [],
      job: new DurableTask((task) => task.step('slow', () => new Promise<void>(() => undefined))),
    }),
    start: (worker) => void (worker as { job: DurableTask }).job.start(undefined, { key: 'only' }),
  });
  const restarts = [];
  for (let count = 0; count < 40; count++) {
    restarts.push(outcomeOf((count % 2 === 0 ? host : third).kernel.restart(NAME)));
    await swarm.advance(1_700);
  }
  expect(new Set(await swarm.settle(Promise.all(restarts)))).toEqual(new Set([true]));
});

it('shares a later restart with a node that sees only outdated stops', async () => {
  const { swarm, host, third } = await startNotebook({ isReplicated: true });
  const { index } = partsOf(host);
  const view = vi.spyOn(partsOf(third).index, 'get');
  let restarted: Promise<unknown> | undefined;
  for (let count = 0; count < 3; count++) {
    const previous = index.get(NAME);
    await swarm.settle(host.kernel.restart(NAME));
    view.mockReturnValue(previous);
    restarted ??= outcomeOf(third.kernel.restart(NAME));
    await swarm.advance(1_000);
  }
  const { fence } = index.get(NAME)!;
  view.mockRestore();
  expect([await swarm.settle(restarted!), index.get(NAME)!.fence]).toEqual([true, fence]);
});

it('restarts a worker whose paused node returns before the failover', async () => {
  // No other node has the class, so the failover can't happen.
  const { swarm, host, third, until } = await startNotebook(
    {},
    {
      isUnused: true,
      definitions: ({ key }) => new Map(key.endsWith(':7000') ? [['Notebook', workerType('Notebook')]] : []),
    },
  );
  const { index } = partsOf(third);
  const { fence } = index.get(NAME)!;
  swarm.pause(host);
  await until(() => index.get(NAME)!.orphaned);
  const restarted = outcomeOf(third.kernel.restart(NAME));
  swarm.resume(host);
  expect(await swarm.settle(restarted)).toBe(true);
  expect(index.get(NAME)!.fence).toBeGreaterThan(fence);
});

/** Starts a replicated worker whose `die` hook is slow. Its `restart` also returns the nodes that have started it meanwhile. */
async function startSlowToStop(options?: Parameters<typeof startNotebook>[1]) {
  const starts: string[] = [];
  const notebook = await startNotebook(
    {
      isReplicated: true,
      start: (_, { node }) => void starts.push(node),
      die: () => new Promise<void>((resolve) => void swarm.scheduler.schedule(swarm.now + 4_500, resolve)),
    },
    options,
  );
  const { swarm } = notebook;
  const restart = async ({ kernel }: SimulatedNode) => {
    starts.length = 0;
    return { isRestarted: await outcomeOf(kernel.restart(NAME)), starts: [...starts] };
  };
  return { ...notebook, restart };
}

it.each(['host', 'successor', 'third'] as const)(
  'restarts the winner of a conflict if a partition heals during a request of the %s',
  async (caller) => {
    const notebook = await startSlowToStop();
    const { swarm, host, successor, third, restart } = notebook;
    for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await swarm.advance(10_000);
    const restarted = restart(notebook[caller]);
    await swarm.advance(100);
    swarm.network.heal();
    const { isRestarted, starts } = await swarm.settle(restarted);
    expect([isRestarted, starts.at(-1)]).toEqual([true, swarm.visibleRow(notebook[caller], NAME)!.node]);
  },
);

it.each([3, 18])(
  'restarts the successor if the request comes from a resuming host (seed %i)',
  async (seed) => {
    const { swarm, host, restart } = await startSlowToStop({ seed });
    swarm.pause(host);
    await swarm.advance(7_200);
    swarm.resume(host);
    const { isRestarted, starts } = await swarm.settle(restart(host));
    expect([isRestarted, starts.at(-1)]).toEqual([true, swarm.visibleRow(host, NAME)!.node]);
  },
);

it('takes a failover for the restart if the node crashes during the request', async () => {
  const { swarm, host, successor, third, restart } = await startSlowToStop();
  const restarted = restart(third);
  await swarm.advance(100);
  swarm.crash(host);
  expect(await swarm.settle(restarted)).toEqual({ isRestarted: true, starts: [successor.kernel.self.id] });
});

it('takes a failover to a replacement node for the restart', async () => {
  const { swarm, host, third, until, restart } = await startSlowToStop({
    nodesAt: (port) => ({ hosting: port === 7000 }),
  });
  swarm.crash(host);
  await until(() => swarm.visibleRow(third, NAME)!.orphaned);
  const restarted = restart(third);
  await swarm.advance(1_000);
  swarm.boot(7000);
  expect(await swarm.settle(restarted)).toEqual({ isRestarted: true, starts: [host.kernel.self.id] });
});
