// Operators act on `state-lost`, so no node may emit it after a fault that guarantee P9 covers.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Assembly } from '../../../lib/kernel/assembly/assembly.interface.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const [NAME] = namesWhere(
  1,
  (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7001 && home(7001, 7002, 7003) === 7001,
) as [string];
const FAILOVER_MS = 8_000;

let swarm: SimulatedSwarm;
let host: SimulatedNode, replicaNode: SimulatedNode, third: SimulatedNode;
let losses: number;
let world: { startsFail?: boolean; onAdd?: ((worker: WorkerContext) => void) | undefined };

const send = ({ kernel }: SimulatedNode) =>
  kernel
    .call(NAME, {
      pattern: 'add',
      data: undefined,
      timeoutMs: 20_000,
      chain: [],
      starter: { missing: { type: 'Counter', args: undefined } },
    })
    .catch(String);
const assemblyOf = ({ kernel }: SimulatedNode) => (kernel as unknown as { assembly: Assembly }).assembly;
const add = (node: SimulatedNode) => swarm.settle(send(node));

/** Makes all nodes ignore new replicas, and returns a function that undoes it. */
function dropSaves(): () => void {
  const spies = swarm.alive.map((node) =>
    vi.spyOn(assemblyOf(node).hostedReplicas, 'onSaveStates').mockReturnValue(),
  );
  return () => spies.forEach((spy) => spy.mockRestore());
}

beforeEach(async () => {
  world = {};
  losses = 0;
  const type = workerType('Counter', {
    isReplicated: true,
    fields: [{ key: 'count', name: 'count' }],
    create: () => ({ count: 0 }),
    start() {
      if (world.startsFail) throw new Error('a dependency is down');
    },
    handler: () => ({
      accepts: 'message',
      invoke(counter, _, { worker }) {
        world.onAdd?.(worker);
        world.onAdd = undefined;
        return ++(counter as { count: number }).count;
      },
    }),
  });
  swarm = new SimulatedSwarm({
    seed: 1,
    latencyMs: () => 1,
    definitions: () => new Map([['Counter', type]]),
  });
  await swarm.form(3);
  [host, replicaNode, third] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
  await add(host);
  await swarm.advance(1_000);
});

afterEach(async () => {
  await swarm.advance(FAILOVER_MS);
  expect(swarm.story.filter((line) => line.includes('state-lost'))).toHaveLength(losses);
});

it("reports nothing if a host crashes while only its witness knows of a worker's ending", async () => {
  const { registration } = swarm.ownRows(NAME)[0]!;
  void host.kernel.unregister(NAME);
  const { tombstones } = assemblyOf(replicaNode);
  await swarm.scheduler.runUntil(() => tombstones.has(registration), FAILOVER_MS);
  swarm.crash(host, true);
  await swarm.advance(100);
  expect(await add(replicaNode)).toBe(1);
});

it("reports nothing if a host crashes during a worker's first save", async () => {
  await swarm.settle(host.kernel.unregister(NAME));
  vi.spyOn(assemblyOf(replicaNode).hostedReplicas, 'onSaveStates').mockReturnValueOnce();
  void send(host);
  await swarm.advance(500);
  swarm.crash(host);
  await swarm.advance(FAILOVER_MS);
  expect(await add(third)).toBe(1);
});

it('reports nothing if a paused worker fails with an unacknowledged change', async () => {
  let paused!: WorkerContext;
  world.onAdd = (worker) => ((paused = worker), swarm.pause(host));
  await add(third);
  expect(await add(third)).toBe(2);
  swarm.resume(host);
  await swarm.advance(0.1);
  paused.fail(new Error('a connection has timed out'));
  await swarm.advance(FAILOVER_MS);
  expect(await add(third)).toBe(3);
});

it('reports nothing if a paused host reads of a successor that has moved on, and whose replica node has left', async () => {
  // A log is replayed only to a peer that has read some of it.
  const [other] = namesWhere(1, (home) => home(7000, 7001, 7002) === 7001);
  await swarm.settle(host.kernel.register(other!, 'Counter', undefined, {}));
  swarm.pause(host);
  await swarm.advance(FAILOVER_MS);
  // The worker and its replica both move to these nodes.
  const newcomers = [7003, 7004].map((port) => swarm.boot(port, { weight: 100 }).node);
  await swarm.advance(FAILOVER_MS);
  await swarm.settle(swarm.stop(third));
  expect(assemblyOf(replicaNode).hostedReplicas.replicasOf(NAME)).toEqual([]);
  // The host reads the first successor's log before it learns of the second.
  for (const node of newcomers) swarm.pause(node);
  swarm.resume(host);
  await swarm.advance(100);
  for (const node of newcomers) swarm.resume(node);
  await swarm.advance(FAILOVER_MS);
  expect(await add(host)).toBe(2);
});

it("doesn't pile up spares while a start keeps failing", async () => {
  world.startsFail = true;
  swarm.crash(host);
  await swarm.advance(300_000);
  for (const { kernel } of swarm.alive) expect(kernel.inspect().copies.held).toBeLessThanOrEqual(3);
});

it('reports nothing if a node leaves that a failed start had chosen for its replica', async () => {
  world.startsFail = true;
  swarm.crash(host);
  await swarm.advance(FAILOVER_MS);
  await swarm.settle(swarm.boot().started);
  await swarm.settle(swarm.stop(third));
  await swarm.advance(FAILOVER_MS);
  world.startsFail = false;
  expect(await add(replicaNode)).toBe(2);
});

it.each(['has seen', 'has started after'])(
  'reports nothing after a crash during a first save, if the next host %s an earlier crash',
  async (when) => {
    await swarm.settle(host.kernel.unregister(NAME));
    const [victim, port] = when === 'has seen' ? [third, 7002] : [replicaNode, 7001];
    swarm.crash(victim);
    await swarm.advance(1_000);
    await swarm.settle(swarm.boot(port).started);
    await swarm.advance(FAILOVER_MS);
    const restore = dropSaves();
    void send(host);
    await swarm.advance(500);
    swarm.crash(host);
    restore();
    await swarm.advance(FAILOVER_MS);
    expect(await add(swarm.alive[0]!)).toBe(1);
  },
);

it("reports nothing if a move's target crashes before it runs the worker, after an earlier crash", async () => {
  swarm.crash(third);
  await swarm.advance(FAILOVER_MS);
  const { node: target } = swarm.boot(7003, { weight: 100 });
  await swarm.scheduler.runUntil(() => !assemblyOf(host).host.has(NAME), FAILOVER_MS);
  expect(assemblyOf(target).rows.get(NAME)!.isPrepared).toBe(true);
  swarm.crash(target);
  await swarm.advance(FAILOVER_MS);
  expect(await add(host)).toBe(2);
});

it.each(['its first', 'a renewed'])(
  'still reports a host that crashes before it has replaced a lost replica, with %s fencing token',
  async (token) => {
    const restore = dropSaves();
    swarm.crash(replicaNode);
    await swarm.advance(FAILOVER_MS);
    if (token === 'a renewed') assemblyOf(host).conflicts['renewFence'](assemblyOf(host).rows.get(NAME)!);
    await swarm.advance(500);
    swarm.crash(host);
    restore();
    await swarm.advance(FAILOVER_MS);
    expect(await add(third)).toBe(1);
    losses = 1;
  },
);

it("doesn't let a worker pass for unchanged if it loses its last replica node while it can't save", async () => {
  vi.spyOn(assemblyOf(host).conflicts, 'holdsSaves').mockReturnValue(true);
  for (const node of [third, replicaNode]) swarm.crash(node);
  await swarm.advance(FAILOVER_MS);
  const { rows, self } = assemblyOf(host);
  expect(rows.get(NAME)!.replicaNodes).toEqual([self]);
});

describe('a worker that has never changed its state', () => {
  beforeEach(async () => {
    await swarm.settle(host.kernel.unregister(NAME));
    await swarm.settle(host.kernel.register(NAME, 'Counter', undefined, {}));
    await swarm.advance(1_000);
  });

  it("isn't reported if its host crashes after another node", async () => {
    swarm.crash(third);
    await swarm.advance(FAILOVER_MS);
    swarm.crash(host);
  });

  it("isn't reported if it restarts on its host after two crashes", async () => {
    for (const node of [third, replicaNode]) swarm.crash(node);
    await swarm.advance(FAILOVER_MS);
    await swarm.settle(host.kernel.restart(NAME));
  });

  it('is reported if two nodes crash before the survivor has heard of its first change', async () => {
    swarm.network.cut(host.key, third.key);
    expect(await add(host)).toBe(1);
    for (const node of [replicaNode, host]) swarm.crash(node, true);
    await swarm.advance(FAILOVER_MS);
    expect(await add(third)).toBe(1);
    losses = 1;
  });
});
