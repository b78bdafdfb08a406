// Workers change their groups while their former host is paused. Every node sends to those groups while it resumes (guarantee P18).
import { describe, expect, it, vi } from 'vitest';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';
import { type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const NAMES = Array.from({ length: 9 }, (_, at) => `w${at}`);
const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 2) }, (_, at) => at + 1);
const EVENTS = ['nothing', 'a new node', 'a deploy'] as const;
const fields = [{ key: 'count', name: 'count' }];
const KINDS = {
  stored: { fields, isStored: true },
  sleeping: { fields, isStored: true, idleMs: 600_000 },
  replicated: { fields, isReplicated: true },
  'handed-off': { fields },
  stateless: {},
  'never saved': { isStored: true },
} satisfies Record<string, Partial<WorkerDefinition>>;
type Kind = keyof typeof KINDS;

const callOf = (pattern: string, data = '') => ({ pattern, data, timeoutMs: 15_000, chain: [] });

/** Pauses a node, and moves every worker from the group "left" to "joined". */
async function changeDuringPause(
  kind: Kind,
  seed: number,
  meanwhile?: (typeof EVENTS)[number],
  separate = (swarm: SimulatedSwarm, node: SimulatedNode): unknown => swarm.pause(node),
) {
  const handled: Array<{ name: string; pattern: string; data: unknown }> = [];
  const hooks: { start?: () => unknown } = {};
  const member = workerType('Member', {
    ...KINDS[kind],
    create: () => ({ count: 0 }),
    start: () => hooks.start?.(),
    handler: (pattern) => ({
      accepts: 'message',
      invoke(instance, data, { worker: { name } }) {
        handled.push({ name, pattern, data });
        return ++(instance as { count: number }).count;
      },
    }),
  });
  const swarm = new SimulatedSwarm({
    seed,
    hasDatabase: member.isStored === true,
    definitions: () => new Map([['Member', member]]),
  });
  await swarm.form(3);
  const [paused, peer] = swarm.nodes as [SimulatedNode, SimulatedNode];
  const forAll = (work: (name: string) => Promise<unknown>) => swarm.settle(Promise.all(NAMES.map(work)));
  await forAll((name) => peer.kernel.register(name, 'Member', undefined, {}));
  await forAll((name) => peer.kernel.call(name, callOf('first')));
  await forAll((name) => peer.kernel.joinGroup('left', name));
  await forAll((name) => peer.kernel.joinGroup('stayed', name));
  await swarm.advance(1_000);
  expect(NAMES.some((name) => partsOf(paused).rows.get(name))).toBe(true);
  await separate(swarm, paused);
  await swarm.advance(10_000);
  if (meanwhile === 'a new node') await swarm.settle(swarm.boot().started);
  await swarm.advance(5_000);
  await forAll((name) => peer.kernel.joinGroup('joined', name));
  await forAll((name) => peer.kernel.leaveGroup('left', name));
  if (kind === 'sleeping')
    for (const { host, rows } of swarm.nodes.slice(1).map(partsOf))
      await forAll(async (name) => rows.get(name) && host.sleepEarly(name));
  const replaced = meanwhile === 'a deploy' ? swarm.nodes.slice(1) : [];
  for (const node of replaced) {
    await swarm.settle(swarm.boot().started);
    await swarm.settle(swarm.stop(node));
  }
  const senders = swarm.nodes.filter((node) => !replaced.includes(node));
  await swarm.advance(5_000);
  /** Resolves to the names that have an outcome, or to the error's code. */
  const callGroup = ({ kernel }: SimulatedNode, group: string, data?: string) =>
    outcomeOf(
      kernel.multiCall(group, callOf(group, data)).then((all) => all.map(({ row }) => row.name).toSorted()),
    );
  const dropped: string[] = [];
  for (const { kernel } of senders)
    kernel.onEvent(
      (event) => event.type === 'message-dropped' && dropped.push(`${event.name} ${event.pattern}`),
    );
  return { swarm, senders, paused, peer, handled, dropped, hooks, callGroup };
}

describe.each(Object.keys(KINDS) as Kind[])('%s workers', (kind) => {
  it.each(SEEDS.flatMap((seed) => EVENTS.map((event) => [seed, event] as const)))(
    'get the messages of their current groups only (seed %i, %s during the pause)',
    async (seed, meanwhile) => {
      const { swarm, senders, paused, handled, callGroup } = await changeDuringPause(kind, seed, meanwhile);
      const wrong: string[] = [];
      const calls: Array<Promise<void>> = [];
      const poll = async (node: SimulatedNode, group: string, id: string, expected: string[]) => {
        const names = String(await callGroup(node, group, id));
        if (names !== String(expected)) wrong.push(`${id}: "${group}" has ${names}`);
      };
      swarm.resume(paused);
      for (let ms = 0, stepMs = 1; ms < 4_000; ms += stepMs, stepMs = Math.ceil(ms / 25)) {
        for (const node of senders) {
          const id = `${node.key} at ${ms} ms`;
          node.kernel.publish('left', 'left', id);
          calls.push(poll(node, 'left', id, []));
          if (kind !== 'sleeping') calls.push(poll(node, 'joined', id, NAMES));
        }
        await swarm.advance(stepMs);
      }
      await swarm.settle(Promise.all(calls));
      expect(wrong.slice(0, 5)).toEqual([]);
      expect(handled.filter(({ pattern }) => pattern === 'left')).toEqual([]);
      expect(new Set(handled.map((one) => JSON.stringify(one))).size).toBe(handled.length);
    },
  );
});

it('keeps publishes until the resumed node can read the store', async () => {
  const { swarm, paused, peer, handled, dropped } = await changeDuringPause('stored', 1);
  for (const { key } of swarm.nodes) swarm.database.unreachable.add(key);
  swarm.resume(paused);
  await swarm.advance(100);
  for (const { kernel, key } of [paused, peer]) kernel.publish('stayed', key, '1');
  await swarm.advance(60_000);
  swarm.database.unreachable.clear();
  await swarm.advance(20_000);
  expect(dropped).toEqual([]);
  for (const { key } of [paused, peer])
    expect(handled.flatMap(({ name, pattern }) => (pattern === key ? name : [])).toSorted()).toEqual(
      NAMES.toSorted(),
    );
});

it.each(SEEDS.flatMap((seed) => [true, false].map((hasStore) => [seed, hasStore] as const)))(
  'wakes no former member when a partition heals (seed %i, store on both sides: %s)',
  async (seed, hasStore) => {
    const { swarm, handled } = await changeDuringPause('sleeping', seed, 'nothing', (all, { key }) => {
      for (const other of all.nodes.slice(1)) all.network.cut(key, other.key);
      if (!hasStore) all.database.unreachable.add(key);
    });
    swarm.network.heal();
    swarm.database.unreachable.clear();
    for (let ms = 0; ms < 12_000; ms += 2) {
      for (const { kernel } of swarm.nodes.slice(1)) kernel.publish('left', 'left', ms);
      await swarm.advance(2);
    }
    expect(handled.filter(({ pattern }) => pattern === 'left').length).toBe(0);
  },
);

it.each(SEEDS)(
  'delivers nothing to a former member that has slept during the pause (seed %i)',
  async (seed) => {
    const { swarm, paused, peer } = await changeDuringPause('sleeping', seed, 'nothing');
    const forAll = (work: (name: string) => Promise<unknown>) => swarm.settle(Promise.all(NAMES.map(work)));
    for (const group of ['joined', 'stayed']) await forAll((name) => peer.kernel.leaveGroup(group, name));
    await swarm.advance(700_000);
    expect(NAMES.filter((name) => swarm.visibleRow(peer, name))).toEqual([]);
    // The peer sees the old rows, and its publish arrives before, while, and after the workers restart from the store.
    const release = swarm.database.stall(paused.key);
    swarm.resume(paused);
    await swarm.advance(2_000);
    const { groups } = partsOf(paused);
    const onPublish = vi.spyOn(groups, 'onPublish');
    peer.kernel.publish('left', 'left', 0);
    await swarm.advance(100);
    const [from, frame] = onPublish.mock.lastCall!;
    release();
    for (let ms = 0; ms < 6_000; ms += 100) {
      groups.onPublish(from, { ...frame, id: undefined });
      await swarm.advance(100);
    }
    await swarm.advance(20_000);
    const counts = await forAll((name) => peer.kernel.call(name, callOf('last')));
    expect(counts).toEqual(NAMES.map(() => 2));
  },
);

it.each(SEEDS)("doesn't wait for the old row of a sleeper that had moved (seed %i)", async (seed) => {
  const { swarm, paused } = await changeDuringPause('sleeping', seed, 'a new node');
  const call = (group: string, timeoutMs: number) =>
    paused.kernel.multiCall(group, { ...callOf(group), timeoutMs });
  swarm.resume(paused);
  const [left, stayed] = await swarm.settle(Promise.all([call('left', 500), call('stayed', 4_500)]));
  expect(left).toEqual([]);
  expect(stayed.filter((one) => 'error' in one)).toEqual([]);
});

it('delivers a held publish before the only node stops its workers', async () => {
  const { swarm, host, successor, third } = await startNotebook({ isStored: true });
  await swarm.settle(host.kernel.joinGroup('g', NAME));
  for (const node of [successor, third]) await swarm.settle(swarm.stop(node));
  swarm.pause(host);
  await swarm.advance(10_000);
  swarm.database.delayMs = () => 20;
  swarm.resume(host);
  host.kernel.publish('g', 'add', 'last');
  await swarm.settle(swarm.stop(host));
  const { node, started } = swarm.boot();
  await swarm.settle(started);
  expect(await swarm.settle(node.kernel.call(NAME, callOf('read')))).toEqual(['first', 'last']);
});
