// Operators act on `state-lost`, so no node may emit it after a fault that guarantee P9 covers.
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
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

beforeEach(async () => {
  world = {};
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
  expect(swarm.story.filter((line) => line.includes('state-lost'))).toEqual([]);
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
