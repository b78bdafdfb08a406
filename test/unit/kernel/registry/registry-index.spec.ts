import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../lib/common/runtime/virtual-runtime.js';
import { RegistryIndex, winsConflict } from '../../../../lib/kernel/registry/registry-index.js';
import { Row, RowFlag, RowStatus } from '../../../../lib/kernel/registry/row.js';
import { content } from './support/tracker-node.js';
import type { RowContent } from '../../../../lib/protocol/row-content.js';

function make(): { index: RegistryIndex; changed: string[]; contested: string[] } {
  const changed: string[] = [];
  const contested: string[] = [];
  const index = new RegistryIndex({
    rowChanged: (name, visible) => void changed.push(`${name}: ${visible ? visible.node : 'gone'}`),
    rowContested: (name) => void contested.push(name),
  });
  return { index, changed, contested };
}

function row(name: string, node: string, more: Partial<RowContent> & { orphaned?: boolean } = {}): Row {
  const { orphaned = false, ...rest } = more;
  const made = new Row(content(name, rest), node);
  made.orphaned = orphaned;
  return made;
}

describe('the registry index', () => {
  it('finds a row by its name and by its groups', () => {
    const { index, changed } = make();
    const lamp = row('lamp', 'a', { groups: ['lights', 'hall'] });
    index.add(lamp);
    expect(index.get('lamp')).toBe(lamp);
    expect([...index.membersOf('lights')]).toEqual([lamp]);
    expect(index.groupNames().sort()).toEqual(['hall', 'lights']);
    expect(index.listedCount).toBe(1);
    index.remove(lamp);
    expect(index.get('lamp')).toBeUndefined();
    expect(index.groupNames()).toEqual([]);
    expect(index.listedCount).toBe(0);
    expect(changed).toEqual(['lamp: a', 'lamp: gone']);
  });

  it('counts only running workers, but keeps the others in their groups', () => {
    const { index } = make();
    const lamp = row('lamp', 'a', { groups: ['lights'], status: RowStatus.starting });
    index.add(lamp);
    expect([index.listedCount, [...index.membersOf('lights')].length]).toEqual([0, 1]);
    index.reindex(lamp, () => lamp.update(RowStatus.running, lamp.groups));
    expect([index.listedCount, [...index.membersOf('lights')].length]).toEqual([1, 1]);
    index.reindex(lamp, () => (lamp.orphaned = true));
    expect([index.listedCount, [...index.membersOf('lights')].length]).toEqual([0, 1]);
    index.remove(lamp);
    expect(index.groupNames()).toEqual([]);
  });

  it("includes a move target's row in lookups only after the source's row has arrived", () => {
    const { index } = make();
    const arriving = row('lamp', 'b', { groups: ['lights'], fence: 2, status: RowStatus.prepared });
    index.add(arriving);
    expect([index.get('lamp')?.isListed, index.listedCount, index.groupNames()]).toEqual([
      false,
      0,
      ['lights'],
    ]);
    const source = row('lamp', 'a', { groups: ['lights'], fence: 1 });
    index.add(source);
    expect([index.get('lamp'), index.listedCount]).toEqual([source, 1]);
    index.remove(source);
    expect([index.get('lamp')?.isListed, index.listedCount, index.groupNames()]).toEqual([
      true,
      1,
      ['lights'],
    ]);
    index.remove(arriving);
    expect([index.listedCount, index.groupNames()]).toEqual([0, []]);
  });

  it("includes a moved worker in lookups after the commit, even if the source's row never arrived", () => {
    const { index } = make();
    const arriving = row('lamp', 'b', { status: RowStatus.prepared });
    index.add(arriving);
    index.reindex(arriving, () => arriving.update(RowStatus.running, []));
    expect([index.get('lamp')?.isListed, index.listedCount]).toEqual([true, 1]);
  });

  it('moves a row between groups when they change', () => {
    const { index } = make();
    const lamp = row('lamp', 'a', { groups: ['old'] });
    index.add(lamp);
    index.reindex(lamp, () => lamp.update(RowStatus.running, ['new']));
    expect(index.groupNames()).toEqual(['new']);
  });

  it('updates a group and notifies once when a row joins or leaves it', () => {
    const { index, changed } = make();
    const lamp = row('lamp', 'a', { groups: ['hall'] });
    index.add(lamp);
    const change = (group: string, joins: boolean): void =>
      index.changeGroup(lamp, group, joins, () => lamp.changeGroup(group, joins));
    for (let times = 0; times < 2; times++) change('lights', true);
    expect([[...index.membersOf('lights')], index.groupNames(), changed]).toEqual([
      [lamp],
      ['hall', 'lights'],
      ['lamp: a', 'lamp: a'],
    ]);
    for (let times = 0; times < 2; times++) change('hall', false);
    expect([index.groupNames(), changed.length]).toEqual([['lights'], 3]);
    index.remove(lamp);
    expect(index.groupNames()).toEqual([]);
  });

  it('adds a row to the groups that it joined while hidden from lookups', () => {
    const { index, changed } = make();
    const [older, newer] = [row('lamp', 'b', { fence: 10 }), row('lamp', 'a', { fence: 20 })];
    const starting = row('door', 'a', { status: RowStatus.starting });
    for (const each of [older, newer, starting]) index.add(each);
    changed.length = 0;
    for (const each of [newer, starting])
      index.changeGroup(each, 'hall', true, () => each.changeGroup('hall', true));
    expect(changed).toEqual(['lamp: b', 'door: a']);
    expect([[...index.membersOf('hall')], index.rowsOf('lamp')]).toEqual([[starting], [older, newer]]);
    index.remove(older);
    index.reindex(starting, () => starting.update(RowStatus.running, starting.groups));
    expect([...index.membersOf('hall')]).toEqual([newer, starting]);
  });

  it('shows the older of two activations, and the newer when the older is removed', () => {
    const { index, contested } = make();
    const older = row('lamp', 'b', { fence: 10 });
    const newer = row('lamp', 'a', { fence: 20 });
    index.add(newer);
    index.add(older);
    expect(index.get('lamp')).toBe(older);
    expect(index.rowsOf('lamp')).toEqual([older, newer]);
    expect(index.listedCount).toBe(1);
    expect(contested).toEqual(['lamp']);
    index.remove(older);
    expect(index.get('lamp')).toBe(newer);
  });

  it('prefers a row that occupies the name to claims and orphans', () => {
    const { index } = make();
    const claim = row('lamp', 'a', { fence: 1, status: RowStatus.claiming });
    const orphan = row('lamp', 'b', { fence: 2, orphaned: true });
    const held = row('lamp', 'c', { fence: 3, status: RowStatus.starting });
    for (const each of [claim, orphan, held]) index.add(each);
    expect(index.rowsOf('lamp')[0]).toBe(held);
    index.remove(held);
    expect(index.get('lamp')).toBe(orphan);
    index.remove(orphan);
    expect(index.get('lamp')).toBe(claim);
  });

  it('shows the newest of several orphans', () => {
    const { index } = make();
    for (const fence of [5, 9, 7]) index.add(row('lamp', `n${fence}`, { fence, orphaned: true }));
    expect(index.get('lamp')?.fence).toBe(9);
  });

  it("notifies the listener when a name's lower-ranking row is removed", () => {
    const { index, changed } = make();
    const [seen, unseen] = [1, 2].map((fence) =>
      row('lamp', `n${fence}`, { fence, status: RowStatus.claiming }),
    );
    index.add(seen!);
    index.add(unseen!);
    changed.length = 0;
    index.remove(unseen!);
    expect(changed).toEqual(['lamp: n1']);
  });

  it("exposes only the next best row when a name's highest-ranking row is removed", () => {
    const { index, changed } = make();
    const rows = [30, 10, 20, 40].map((fence) => row('lamp', `n${fence}`, { fence }));
    for (const each of rows) index.add(each);
    changed.length = 0;
    index.remove(rows[1]!);
    expect(changed).toEqual(['lamp: n20']);
  });

  it('ignores the removal of an unknown row', () => {
    const { index } = make();
    const lamp = row('lamp', 'a');
    index.add(lamp);
    index.remove(row('lamp', 'a'));
    index.remove(row('door', 'a'));
    expect(index.get('lamp')).toBe(lamp);
    expect(index.listedCount).toBe(1);
  });

  it('picks the same conflict winner on every node', () => {
    const [older, newer] = [row('x', 'b', { fence: 1 }), row('x', 'a', { fence: 2 })];
    expect([winsConflict(older, newer), winsConflict(newer, older)]).toEqual([true, false]);
    const [left, right] = [row('x', 'a', { fence: 3 }), row('x', 'b', { fence: 3 })];
    expect([winsConflict(left, right), winsConflict(right, left)]).toEqual([true, false]);
  });

  it('shows the same rows regardless of the order of changes', () => {
    for (let seed = 1; seed <= 300; seed++) {
      const random = seededRandom(seed);
      const rows = Array.from({ length: 3 + Math.floor(random() * 5) }, (_, index) =>
        row(`name-${Math.floor(random() * 2)}`, `n${index}`, {
          fence: Math.floor(random() * 4),
          status: Math.floor(random() * 3) as RowStatus,
          orphaned: random() < 0.3,
          groups: random() < 0.5 ? ['g'] : [],
        }),
      );
      const kept = rows.filter(() => random() < 0.7);
      const views = new Set<string>();
      for (let order = 0; order < 8; order++) views.add(viewAfter(rows, kept, random));
      expect([...views], `seed ${seed}`).toHaveLength(1);
    }
  });
});

/**
 * Adds all rows, changes and reverts some, and removes some, each in random order. Returns the resulting
 * view.
 */
function viewAfter(rows: readonly Row[], kept: readonly Row[], random: () => number): string {
  const { index } = make();
  const shuffled = <T>(of: readonly T[]): T[] =>
    of
      .map((item) => [random(), item] as const)
      .sort(([a], [b]) => a - b)
      .map(([, item]) => item);
  for (const each of shuffled(rows)) index.add(each);
  for (const each of shuffled(rows).slice(0, 3)) {
    const { status, groups } = each;
    index.reindex(each, () => each.update(RowStatus.starting, []));
    index.reindex(each, () => each.update(status, groups));
  }
  for (const each of shuffled(rows.filter((item) => !kept.includes(item)))) index.remove(each);
  const visible = [...index.visibleRows()].map(({ name, node }) => `${name} ${node}`).sort();
  const members = [...index.membersOf('g')].map(({ name, node }) => `${name} ${node}`).sort();
  const listed = [...index.listedRows()].map(({ name }) => name).sort();
  expect(index.listedCount).toBe(listed.length);
  return JSON.stringify({ visible, members, listed });
}

it("reports an aborted move even if a restart's row has hidden its target", () => {
  const moves: string[] = [];
  const index = new RegistryIndex({
    rowChanged() {},
    rowContested() {},
    rowMoved: (from, to) => void moves.push(`${from.node} to ${to.node}`),
  });
  const target = row('lamp', 'a', { status: RowStatus.prepared, fence: 1 });
  index.add(target);
  index.add(row('lamp', 'b', { status: RowStatus.starting, fence: 2 }));
  expect(index.get('lamp')?.node).toBe('b');
  index.remove(target);
  expect(moves).toEqual(['a to b']);
});

it("reports a move if a local object's row arrives before its predecessor's removal", () => {
  const targets: string[] = [];
  const index = new RegistryIndex({
    rowChanged() {},
    rowContested() {},
    rowMoved: (_, to) => void targets.push(to.node),
  });
  const old = row('lamp', 'a', { flags: RowFlag.pinned, fence: 1 });
  index.add(old);
  index.add(row('lamp', 'b', { flags: RowFlag.pinned, fence: 2 }));
  expect([index.get('lamp')?.node, targets]).toEqual(['b', ['b']]);
  index.remove(old);
  expect(targets).toEqual(['b']);
});
