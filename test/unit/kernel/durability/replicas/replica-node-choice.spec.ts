import { describe, expect, it } from 'vitest';
import { ReplicaNodeChoice } from '../../../../../lib/kernel/durability/replicas/replica-node-choice.js';
import { ring } from '../../../../../lib/kernel/distribution/ring-strategy.js';
import { PROTOCOL } from '../../../../../lib/protocol/versions.js';
import { ManualRuntime } from '../../../common/runtime/support/manual-runtime.js';

const NAMES = Array.from({ length: 200 }, (_, index) => `worker-${index}`);

/** Returns a fake member that is eligible to hold replicas. */
function member(id: string, changes = {}) {
  const info = { id, weight: 1, labels: {}, hosting: true };
  return { info, status: 'up', linked: true, protocol: PROTOCOL.max, ...changes };
}

/** Returns a fake member whose zone is the first letter of its ID. */
function zoned(id: string, changes = {}) {
  return member(id, { info: { ...member(id).info, zone: id[0] }, ...changes });
}

/** Returns the distinct sequences of zones in these lists, such as `bc`. */
function zonesOf(lists: ReadonlyArray<readonly string[]>): string[] {
  return [...new Set(lists.map((list) => list.map((id) => id[0]).join('')))].sort();
}

function choiceAmong(
  others: Array<ReturnType<typeof member>>,
  { self = member('self'), count = 1, isHost = (_id: string): boolean => true } = {},
) {
  const members = {
    self,
    ring: () => [self, ...others],
    get: (id: string) => others.find(({ info }) => info.id === id),
  };
  const placements = {
    eligible: () => [self, ...others].map(({ info }) => info).filter(({ id }) => isHost(id)),
  };
  const choice = new ReplicaNodeChoice(
    members as never,
    placements as never,
    new ManualRuntime(),
    count,
    { countFor: () => undefined, candidatesFor: () => [] },
    () => undefined,
  );
  const lists = () => NAMES.map((name) => choice.replicaNodesOf(name, 'Type', () => true));
  return { choice, lists };
}

describe('ReplicaNodeChoice', () => {
  it('returns the same arrays while membership is unchanged', () => {
    const others = [member('a'), member('b'), member('c')];
    const { choice, lists } = choiceAmong(others);
    const before = lists();
    expect(new Set(before.flat())).toEqual(new Set(['a', 'b', 'c']));
    choice.membersChanged();
    const after = lists();
    expect(after.every((list, index) => list === before[index])).toBe(true);
  });

  it('updates its choice when members or their weights change', () => {
    const others = [member('a'), member('b'), member('c')];
    const { choice, lists } = choiceAmong(others);
    lists();
    others.pop();
    choice.membersChanged();
    expect(new Set(lists().flat())).toEqual(new Set(['a', 'b']));
    others[0] = member('a', { info: { id: 'a', weight: 10, labels: {}, hosting: true } });
    choice.membersChanged();
    const held = lists().filter(([replicaNode]) => replicaNode === 'a').length;
    expect(held).toBeGreaterThan(0.8 * NAMES.length);
  });
});

describe('ReplicaNodeChoice with zones', () => {
  const self = zoned('a0');
  const nodes = (ids: string) => ids.split(' ').map((id) => zoned(id));

  it.each([
    ['a1 b1 b2 c1 c2', 1, ['b', 'c']],
    ['a1 b1 b2 c1 c2', 2, ['bc', 'cb']],
    ['a1 b1 b2 c1 c2', 4, ['bcab', 'cbac']],
    ['a1 a2 a3 b1', 1, ['b']],
    ['a1 a2 a3 b1', 3, ['baa']],
    ['b1 b2 b3', 2, ['bb']],
    ['a1 a2', 1, ['a']],
    ['a1 b1', 5, ['ba']],
  ])('takes turns among the zones of %s for %i replicas', (ids, count, expected) => {
    const lists = choiceAmong(nodes(ids), { self, count }).lists();
    expect(zonesOf(lists)).toEqual(expected);
    expect(lists.filter((list) => new Set(list).size < list.length)).toEqual([]);
  });

  it.each([1, 2])('spreads %i replicas per worker evenly over the other zones', (count) => {
    const { choice } = choiceAmong(nodes('a1 b1 b2 b3 c1 c2 c3'), { self, count });
    const chosen = Array.from({ length: 6_000 }, (_, index) =>
      choice.replicaNodesOf(`worker-${index}`, 'Type', () => true),
    ).flat();
    for (const id of ['b1', 'b2', 'b3', 'c1', 'c2', 'c3']) {
      const share = chosen.filter((node) => node === id).length / (1_000 * count);
      expect(Math.abs(share - 1), id).toBeLessThan(0.25);
    }
  });

  it('prefers the node that would restart the worker if that node is in another zone', () => {
    const others = nodes('a1 b1 b2 c1 c2');
    const lists = choiceAmong(others, { self }).lists();
    const placement = ring().place(others.map(({ info }) => info));
    const differing = NAMES.filter((name, at) => lists[at]?.[0] !== placement.nodeFor(name));
    expect(new Set(differing.map((name) => placement.nodeFor(name)))).toEqual(new Set(['a1']));
  });

  it.each([
    ['no node has a zone', ['a', 'b', 'c', 'd'].map((id) => member(id)), member('self')],
    ['only its peers have zones', nodes('a1 a2 b1 c1'), member('self')],
    ['all nodes share a zone', nodes('a1 a2 a3 a4'), self],
  ])("chooses the ring's node and the next one if %s", (_, others, own) => {
    const ids = others.map(({ info }) => info.id);
    const placement = ring().place(others.map(({ info }) => info));
    const firsts = NAMES.map((name) => placement.nodeFor(name) as string);
    expect(choiceAmong(others, { self: own, count: 2 }).lists()).toEqual(
      firsts.map((first) => [first, ids[(ids.indexOf(first) + 1) % ids.length]]),
    );
  });

  it('ranks nodes without a zone after other zones and before its own', () => {
    const others = [zoned('a1'), member('x1'), member('x2'), zoned('b1')];
    expect(zonesOf(choiceAmong(others, { self, count: 3 }).lists())).toEqual(['bxa']);
    expect(zonesOf(choiceAmong(others.slice(0, 3), { self }).lists())).toEqual(['x']);
  });

  it('follows a node that restarts in another zone under the same ID', () => {
    const others = nodes('a1 a2');
    const { choice, lists } = choiceAmong(others, { self });
    lists();
    others[1] = member('a2', { info: { ...member('a2').info, zone: 'b' } });
    choice.membersChanged();
    expect(new Set(lists().flat())).toEqual(new Set(['a2']));
  });

  it('returns the same arrays while membership is unchanged', () => {
    const { choice, lists } = choiceAmong(nodes('a1 b1 b2 c1 c2'), { self, count: 2 });
    const before = lists();
    choice.membersChanged();
    expect(lists().every((list, index) => list === before[index])).toBe(true);
  });

  it("uses nodes that can't host the type only to reach another zone", () => {
    const among = (hosts: string) =>
      zonesOf(choiceAmong(nodes('a1 b1 c1'), { self, isHost: (id) => hosts.includes(id) }).lists());
    expect(among('a0 a1')).toEqual(['b', 'c']);
    expect(among('a0 a1 b1')).toEqual(['b']);
  });

  it('falls back to its own zone while the other zones are unlinked', () => {
    const others = [zoned('a1'), zoned('b1', { linked: false })];
    expect(zonesOf(choiceAmong(others, { self }).lists())).toEqual(['a']);
  });

  it('falls back to its own zone while the other zones are full', () => {
    const { choice } = choiceAmong(nodes('a1 b1'), { self });
    choice.nodeFull('b1', false);
    expect(choice.replicaNodesOf('worker', 'Type', () => false)).toEqual(['a1']);
  });

  it('replaces a full node without repeating the zone of a replica that stays', () => {
    const { choice } = choiceAmong(nodes('a1 b1 b2 c1 c2'), { self, count: 2 });
    choice.nodeFull('b1', false);
    choice.nodeFull('c1', false);
    const lists = NAMES.map((name) => choice.replicaNodesOf(name, 'Type', (node) => node === 'b1'));
    expect(zonesOf(lists)).toEqual(['bc', 'cb']);
  });
});
