// Workers send to their groups from handlers and hooks (guarantees P5 and P18).
import { expect, it } from 'vitest';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { partsOf } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const NAMES = Array.from({ length: 12 }, (_, at) => `w${at}`);
const callOf = (pattern: string, chain: string[] = []) => ({ pattern, data: '', timeoutMs: 15_000, chain });
type Hook = (kernel: SimulatedNode['kernel'], worker: WorkerContext) => unknown;

async function startRoom(seed: number) {
  const hooks: Record<string, Hook> = {};
  const workers = new WeakMap<object, WorkerContext>();
  const run = (hook: string, worker: WorkerContext) =>
    hooks[hook]?.(swarm.nodes.find((node) => partsOf(node)?.self === worker.node)!.kernel, worker);
  const member = workerType('Member', {
    fields: [{ key: 'count', name: 'count' }],
    isReplicated: true,
    create: () => ({ count: 0 }),
    start: (instance, worker) => workers.set(instance, worker) && run('start', worker),
    die: (instance) => run('die', workers.get(instance)!),
    handler: (pattern) => ({ accepts: 'message', invoke: (_, _data, { worker }) => run(pattern, worker) }),
  });
  const swarm = new SimulatedSwarm({ seed, definitions: () => new Map([['Member', member]]) });
  await swarm.form(3);
  const { kernel } = swarm.nodes[2]!;
  for (const name of NAMES) {
    await swarm.settle(kernel.register(name, 'Member', undefined, {}));
    await swarm.settle(kernel.joinGroup('room', name));
  }
  await swarm.advance(1_000);
  return {
    swarm,
    hooks,
    nameOn: (node: number) => NAMES.find((name) => partsOf(swarm.nodes[node]!).rows.get(name))!,
    call: (name: string, pattern: string) => swarm.settle(kernel.call(name, callOf(pattern))),
  };
}

it.each([1, 2, 3].flatMap((seed) => ['a drain', 'a new node'].map((event) => [event, seed] as const)))(
  'moves members that call their group as they start, for %s (seed %i)',
  async (event, seed) => {
    const { swarm, hooks } = await startRoom(seed);
    const failures: unknown[] = [];
    for (const { kernel } of swarm.nodes)
      kernel.onEvent((one) => one.type === 'handoff-failed' && failures.push(one));
    const replies = new Map<string, string[]>();
    hooks['start'] = async (kernel, { name }) => {
      const outcomes = await kernel.multiCall('room', callOf('hello', [name]));
      expect(outcomes.map(({ row }) => row.name).toSorted()).toEqual(
        NAMES.filter((one) => one !== name).toSorted(),
      );
      replies.set(
        name,
        outcomes.flatMap((one) => ('value' in one ? one.row.name : [])),
      );
    };
    await swarm.settle<unknown>(event === 'a drain' ? swarm.stop(swarm.nodes[0]!) : swarm.boot().started);
    await swarm.advance(20_000);
    expect(failures).toEqual([]);
    expect(replies.size).toBeGreaterThan(1);
    const stayed = NAMES.filter((name) => !replies.has(name));
    for (const names of replies.values()) expect(names).toEqual(expect.arrayContaining(stayed));
  },
);

it('sends a buffered publish once to the members that its handler removes afterward', async () => {
  const { swarm, hooks, call } = await startRoom(1);
  const got = { bye: [] as string[], later: [] as string[] };
  for (const [pattern, names] of Object.entries(got)) hooks[pattern] = (_, { name }) => names.push(name);
  hooks['close'] = async (kernel) => {
    const count = kernel.publish('room', 'bye', '');
    for (const name of NAMES) await kernel.leaveGroup('room', name);
    await kernel.joinGroup('room', 'w1');
    kernel.publish('room', 'later', '');
    return count;
  };
  expect(await call('w0', 'close')).toBe(NAMES.length);
  await swarm.advance(1_000);
  expect([got.bye.toSorted(), got.later]).toEqual([NAMES.toSorted(), ['w1']]);
});

it('reports a buffered publish to the members that its handler unregisters afterward', async () => {
  const { swarm, hooks, call } = await startRoom(1);
  const [got, reported] = [[], []] as [string[], string[]];
  for (const { kernel } of swarm.nodes)
    kernel.onEvent((event) => event.type === 'message-dropped' && reported.push(event.name));
  hooks['bye'] = (_, { name }) => got.push(name);
  const ended = NAMES.slice(1, 8);
  hooks['close'] = async (kernel) => {
    kernel.publish('room', 'bye', '');
    await kernel.leaveGroup('room', 'w1');
    for (const name of ended) await kernel.unregister(name);
  };
  await call('w0', 'close');
  await swarm.advance(1_000);
  expect(reported.toSorted()).toEqual(ended);
  expect([...got, ...reported].toSorted()).toEqual(NAMES.toSorted());
});

it('includes a moving member that has only caused the group call', async () => {
  const { swarm, hooks, call, nameOn } = await startRoom(1);
  const [mover, ...callers] = [0, 1, 2].map(nameOn) as [string, ...string[]];
  const sleep = (ms: number) => new Promise<void>((done) => partsOf(swarm.nodes[2]!).runtime.after(ms, done));
  const calls: Array<Promise<object[]>> = [];
  hooks['start'] = () => sleep(1_000);
  hooks['poll'] = (kernel, { name }) =>
    calls.push(sleep(600).then(() => kernel.multiCall('room', callOf('hello', [mover, name]))));
  for (const name of callers) await call(name, 'poll');
  await swarm.settle(swarm.stop(swarm.nodes[0]!));
  const all = await swarm.settle(Promise.all(calls));
  expect(all.map((outcomes) => outcomes.filter((one) => 'value' in one).length)).toEqual([
    NAMES.length,
    NAMES.length,
  ]);
});

it("lets a deleted worker's die hook wait for the room that removes it", async () => {
  const { swarm, hooks, nameOn } = await startRoom(1);
  const [paused, peer] = swarm.nodes as [SimulatedNode, SimulatedNode];
  const [player, room] = [nameOn(0), nameOn(1)];
  swarm.pause(paused);
  await swarm.advance(10_000);
  await swarm.settle(peer.kernel.unregister(player));
  let isRemoved = false;
  hooks['kick'] = (kernel) => kernel.leaveGroup('room', player);
  hooks['die'] = (kernel, { name }) =>
    name === player && kernel.call(room, callOf('kick', [name])).then(() => (isRemoved = true));
  swarm.resume(paused);
  await swarm.advance(2_000);
  expect(isRemoved).toBe(true);
});

/** Makes a worker outside the group call it, 100 ms into a new member's start. That start then takes another second. */
async function pollDuringStart(node: number, callAtMs: number | undefined, caller = 'new') {
  const { swarm, hooks, call, nameOn } = await startRoom(1);
  const { kernel: sender } = swarm.nodes[2]!;
  const sleep = (ms: number) => new Promise<void>((done) => partsOf(swarm.nodes[2]!).runtime.after(ms, done));
  const room = nameOn(node);
  await swarm.settle(sender.leaveGroup('room', room));
  hooks['start'] = async (kernel, worker) => {
    if (worker.name === 'new') await worker.join('room');
    if (worker.name !== caller) await kernel.register(caller, 'Member', undefined, {});
    else if (callAtMs !== undefined)
      await sleep(callAtMs).then(() => kernel.call(room, callOf('config', [caller])));
    await sleep(1_000);
  };
  hooks['poll'] = async (kernel) => {
    await sleep(100);
    const outcomes = await kernel.multiCall('room', callOf('hello', [room]));
    const failed = outcomes.flatMap((one) => ('error' in one ? `${one.row.name}: ${one.error.name}` : []));
    return { count: outcomes.length, failed };
  };
  const started = sender.register('new', 'Member', undefined, {});
  const result = await call(room, 'poll');
  await swarm.settle(started);
  return result;
}

it.each([0, 1, 2].flatMap((node) => [40, 400].map((ms) => [node, ms] as const)))(
  "doesn't wait for a member whose start calls the caller (on node %i, after %i ms)",
  async (node, ms) => {
    const failed = ['new: NodeUnavailableError'];
    expect(await pollDuringStart(node, ms)).toEqual({ count: NAMES.length, failed });
  },
);

it("doesn't wait for a member whose child's start calls the caller", async () => {
  expect(await pollDuringStart(0, 40, 'child')).toMatchObject({ failed: ['new: NodeUnavailableError'] });
});

it("waits for a member whose start doesn't call the caller", async () => {
  expect(await pollDuringStart(0, undefined)).toEqual({ count: NAMES.length, failed: [] });
});

it('lists only the running members for a starting worker', async () => {
  const { swarm, hooks } = await startRoom(1);
  const { kernel: other } = swarm.nodes[2]!;
  const lists: string[][] = [];
  hooks['start'] = async (kernel, worker) => {
    await worker.join('room');
    await new Promise<void>((done) => partsOf({ kernel }).runtime.after(1_000, done));
    lists.push(
      kernel
        .members('room')
        .map(({ name }) => name)
        .toSorted(),
    );
    await new Promise<void>((done) => partsOf({ kernel }).runtime.after(1_000, done));
  };
  const started = Promise.all(['a', 'b'].map((name) => other.register(name, 'Member', undefined, {})));
  await swarm.advance(500);
  expect(other.members('room')).toHaveLength(NAMES.length + 2);
  await swarm.settle(started);
  expect(lists).toEqual([NAMES.toSorted(), NAMES.toSorted()]);
});

it.each([0, 1, 2])(
  "lets a handler call each of members() while a member's start calls it (on node %i)",
  async (node) => {
    const { swarm, hooks, call, nameOn } = await startRoom(1);
    const { kernel: sender, runtime } = swarm.nodes[2]!;
    const sleep = (ms: number) => new Promise<void>((done) => runtime.after(ms, done));
    const room = nameOn(node);
    await swarm.settle(sender.leaveGroup('room', room));
    hooks['start'] = async (kernel, worker) => {
      await worker.join('room');
      await sleep(50).then(() => kernel.call(room, callOf('config', [worker.name])));
    };
    hooks['hello'] = (_, { name }) => name;
    hooks['poll'] = async (kernel) => {
      await sleep(100);
      return Promise.all(
        kernel.members('room').map(({ name }) => kernel.call(name, callOf('hello', [room]))),
      );
    };
    const started = sender.register('new', 'Member', undefined, {});
    expect(await call(room, 'poll')).toHaveLength(NAMES.length - 1);
    await swarm.settle(started);
  },
);

it.each(['crashes', 'fails'])('lists a restarting member for a handler, if it %s', async (cause) => {
  const { swarm, hooks, call, nameOn } = await startRoom(1);
  const [room, member] = [nameOn(2), nameOn(0)];
  const { runtime } = swarm.nodes[2]!;
  hooks['start'] = () => new Promise<void>((done) => runtime.after(1_000, done));
  hooks['count'] = (kernel) => kernel.members('room').length;
  hooks['fail'] = (_, worker) => worker.fail(new Error('broken'));
  if (cause === 'crashes') swarm.crash(swarm.nodes[0]!);
  else await expect(call(member, 'fail')).rejects.toThrow('(failed)');
  const counts = new Set<unknown>();
  let wasStarting = false;
  for (const end = swarm.now + 3_000; swarm.now < end; await swarm.advance(20)) {
    wasStarting ||= partsOf(swarm.nodes[2]!).index.get(member)?.statusName === 'starting';
    counts.add(await call(room, 'count'));
  }
  expect([wasStarting, [...counts]]).toEqual([true, [NAMES.length]]);
});
