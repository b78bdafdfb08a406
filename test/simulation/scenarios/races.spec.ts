// Scripted races that random runs rarely hit. Every frame takes 1 ms, and each scenario forces its order of events.
import { expect, it } from 'vitest';
import { FrameKind, type Frame } from '../../../lib/protocol/frame.js';
import {
  namesWhere,
  SimulatedSwarm,
  type SimulatedNode,
  type SimulationOptions,
} from '../harness/simulated-swarm.js';
import { pinnedWorker } from '../harness/simulated-worker.js';

/** Nodes get these ports in the order they start. */
const [A, B, C, CLIENT] = [7000, 7001, 7002, 7003];

async function swarmOf(size: number, options: Partial<SimulationOptions> = {}) {
  const swarm = new SimulatedSwarm({ seed: 1, latencyMs: () => 1, ...options });
  swarm.losesFrames = false;
  await swarm.form(size);
  // New nodes wait a few seconds for their seats in a quorum.
  await swarm.advance(5_000);
  const [a, b, c] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
  return { swarm, a, b, c };
}

/** Adds a node that hosts no workers and has no vote. */
async function bootClient(swarm: SimulatedSwarm): Promise<SimulatedNode> {
  const { node, started } = swarm.boot(CLIENT, { hosting: false });
  await swarm.settle(started);
  return node;
}

function call({ kernel }: SimulatedNode, name: string, pattern: string, data?: string): Promise<unknown> {
  return kernel.call(name, { pattern, data, timeoutMs: undefined, chain: [] });
}

/** Resolves to the error if `work` fails, so that a scenario can check the result later. */
function resultOf(work: Promise<unknown>): Promise<unknown> {
  return work.catch((error: unknown) => error);
}

function carriesRows({ kind }: Frame): boolean {
  return kind === FrameKind.LogBatch || kind === FrameKind.Snapshot;
}

it('stops a quorum worker whose start no peer acknowledged before the lease expired', async () => {
  const { swarm, a, b, c } = await swarmOf(3, { quorum: 2 });
  const [name] = namesWhere(1, (home) => home(A, B, C) === A && home(B, C) === B) as [string];
  for (const { key } of [b, c]) swarm.network.cut(a.key, key);
  const first = resultOf(a.kernel.register(name, 'Once', undefined, {}));
  await swarm.advance(100);
  expect(swarm.activations.nodesOf(name)).toEqual([a.key]);

  // The majority has never seen the row, so it grants the name again.
  await swarm.settle(b.kernel.register(name, 'Once', undefined, {}));
  await swarm.settle(call(b, name, 'add', 'majority'));
  expect(swarm.activations.nodesOf(name)).toEqual([b.key]);

  const late = resultOf(call(a, name, 'add', 'minority'));
  swarm.network.heal();
  expect(await swarm.settle(first)).toBeInstanceOf(Error);
  await swarm.settle(late);
  expect(swarm.fences.violations()).toEqual([]);
});

/** Registers a worker on B, which then shuts down and moves it to C while A has no link to C. Returns its name. */
async function moveOutOfReach(swarm: SimulatedSwarm): Promise<string> {
  const [a, b, c] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
  const [name] = namesWhere(1, (home) => home(A, B, C) === B && home(A, C) === C) as [string];
  await swarm.settle(a.kernel.register(name, 'Counter', undefined, {}));
  await swarm.settle(call(a, name, 'add', 'before'));
  // No other node can relay between A and C.
  for (const { key } of swarm.nodes.filter((node) => node !== b && node !== c)) {
    swarm.network.cut(key, c.key);
    swarm.network.breakLink(key, c.key);
  }
  await swarm.settle(swarm.stop(b));
  expect(swarm.activations.nodesOf(name)).toEqual([c.key]);
  return name;
}

it("keeps showing a worker that moved to a node without a link, even after another node's snapshot", async () => {
  const { swarm, a } = await swarmOf(3, {
    loses: (_random, from, to, frame) => from.port === CLIENT && to.port === A && carriesRows(frame),
  });
  const client = await bootClient(swarm);
  // A misses the client's only row, so it gets a snapshot over their next link.
  swarm.losesFrames = true;
  const { definition, instance } = pinnedWorker(client.key, 'pinned');
  await swarm.settle(client.kernel.registerLocal('pinned', definition, instance));
  const name = await moveOutOfReach(swarm);
  swarm.losesFrames = false;
  swarm.network.breakLink(a.key, client.key);

  await swarm.advance(2_000);
  expect(a.kernel.lookup('pinned')).toBeDefined();
  expect(a.kernel.lookup(name)).toBeDefined();
  swarm.network.heal();
  expect(await swarm.settle(call(a, name, 'add', 'after'))).toBe(2);
});

it("doesn't route calls for a moved worker to a new process of its former node", async () => {
  const { swarm, a, b, c } = await swarmOf(3);
  const name = await moveOutOfReach(swarm);
  // The new process can't reach C either, so it doesn't know the name.
  swarm.network.cut(b.key, c.key);
  await swarm.settle(swarm.boot(B).started);
  const reply = resultOf(call(a, name, 'add', 'after'));
  await swarm.advance(500);
  swarm.network.heal();
  expect(await swarm.settle(reply)).toBe(2);
});

it('restarts an orphan whose row was replaced during a failed attempt', async () => {
  let loses = (_to: number, _frame: Frame): boolean => false;
  const { swarm, a, b } = await swarmOf(3, {
    quorum: 2,
    loses: (_random, _from, to, frame) => loses(to.port, frame),
  });
  const client = await bootClient(swarm);
  const [name] = namesWhere(1, (home) => home(A, B, C) === A && home(B, C) === B) as [string];
  await swarm.settle(a.kernel.register(name, 'Once', undefined, {}));
  await swarm.advance(100);

  // Only the client reads the row's last change, and it can't pass the change on yet.
  let isAttempting = false;
  swarm.losesFrames = true;
  loses = (to, frame) => (to === B || to === C) && carriesRows(frame);
  void Promise.allSettled([a.kernel.joinGroup('group', name)]);
  expect(await swarm.scheduler.runUntil(() => client.kernel.lookup(name)?.groups.length === 1, 100)).toBe(
    true,
  );
  swarm.crash(a);
  loses = (_to, { kind }) => {
    // The attempt waits for a reply to this query until it times out.
    isAttempting ||= kind === FrameKind.TombstoneQuery;
    return kind === FrameKind.TombstoneQuery || kind === FrameKind.Orphans;
  };
  expect(await swarm.scheduler.runUntil(() => isAttempting, 20_000)).toBe(true);
  swarm.losesFrames = false;

  // Over a new link, the client sends its newer row.
  swarm.network.breakLink(b.key, client.key);
  await swarm.advance(15_000);
  expect(swarm.activations.nodesOf(name)).toEqual([b.key]);
  expect(b.kernel.lookup(name)?.groups).toEqual(['group']);
});

it('tells a caller that its registration succeeded and ended, not that the name was taken', async () => {
  const { swarm, a, b, c } = await swarmOf(3);
  const [name] = namesWhere(1, (home) => home(A, B, C) === A && home(B, C) === C) as [string];
  swarm.network.cutOneWay(a.key, b.key);
  const result = resultOf(b.kernel.register(name, 'Counter', undefined, {}));
  await swarm.advance(10);

  // While the reply is delayed, the worker moves to C. There, B sees it stop and sees the next registration.
  const stopped = swarm.stop(a);
  await swarm.advance(200);
  expect(swarm.activations.nodesOf(name)).toEqual([c.key]);
  expect(await swarm.settle(c.kernel.unregister(name))).toBe(true);
  const next = await swarm.settle(c.kernel.register(name, 'Counter', undefined, {}));
  await swarm.advance(10);
  expect(b.kernel.lookup(name)?.registration).toBe(next.registration);

  swarm.network.heal();
  expect(await swarm.settle(result)).toMatchObject({
    code: 'ERR_SWARM_NODE_UNAVAILABLE',
    message: expect.stringContaining('has since been unregistered'),
  });
  await swarm.settle(stopped);
});

it("doesn't report a name as absent until a peer that is back has named the members it knows", async () => {
  const { swarm, a, b, c } = await swarmOf(3, {
    loses: (_random, _from, to, { kind }) => to.port === A && kind === FrameKind.MemberList,
  });
  for (const { key } of [b, c]) swarm.network.cut(a.key, key);
  await swarm.advance(10_000);
  const [name] = namesWhere(1, (home) => home(B, C) === C && home(A, B) === A) as [string];
  await swarm.settle(b.kernel.register(name, 'Counter', undefined, {}));

  swarm.losesFrames = true;
  swarm.network.healBetween(a.key, b.key);
  expect(await swarm.scheduler.runUntil(() => a.kernel.nodes().length === 2, 20_000)).toBe(true);
  const located = a.kernel.locate(name, { timeoutMs: 20_000 });
  await swarm.advance(100);
  swarm.losesFrames = false;
  swarm.network.heal();
  expect(await swarm.settle(located)).toMatchObject({ name });
});

it('finishes a move whose source restarts below its previous incarnation', async () => {
  let wallAheadMs = 3_600_000;
  const { swarm, a } = await swarmOf(3, {
    clocks: (port) => (port === A ? { wallAheadMs } : {}),
    loses: (_random, _from, _to, { kind }) => kind === FrameKind.MovePrepared,
  });
  const D = 7003;
  const [name] = namesWhere(1, (home) => home(A, B, C) === A && home(A, B, C, D) === D) as [string];
  await swarm.settle(a.kernel.register(name, 'Counter', undefined, {}));
  await swarm.settle(call(a, name, 'add', 'before'));
  swarm.losesFrames = true;
  const { node: target, started } = swarm.boot(D);
  await swarm.settle(started);
  expect(await swarm.scheduler.runUntil(() => swarm.ownRows(name).length === 2, 5_000)).toBe(true);

  // The new process takes a higher incarnation once its peers have rejected the first one.
  wallAheadMs = 0;
  swarm.network.hide(a.key);
  swarm.crash(a);
  swarm.losesFrames = false;
  await swarm.settle(swarm.boot(A).started);
  swarm.network.heal();
  expect(await swarm.settle(call(target, name, 'total'))).toBe(1);
});
