import { describe, expect, it } from 'vitest';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { RowFlag, RowStatus, Row, UntrackReason } from '../../../../lib/kernel/registry/row.js';
import { die, TrackerNode, trackers } from './support/tracker-node.js';

describe("a dead node's rows", () => {
  it("become orphans, unless they're pinned, claiming, or ended", () => {
    const { runtime, nodes } = trackers(2);
    const [victim, survivor] = nodes;
    victim!.track('lamp');
    victim!.track('starting', { status: RowStatus.starting });
    victim!.track('pinned', { flags: 1 });
    victim!.track('claimed', { status: RowStatus.claiming });
    const ended = victim!.track('ended');
    runtime.pass(1);
    survivor!.tombstones.add(ended.name, ended.registration);
    die(nodes);
    runtime.pass(1);
    expect(survivor!.orphanNames()).toEqual(['lamp', 'starting']);
    expect(survivor!.index.listedCount).toBe(0);
    expect(survivor!.index.get('pinned')).toBeUndefined();
  });

  it.each([
    ['newer', true],
    ['older', false],
  ] as const)('are dropped when a live node has the name, and tombstoned only if newer (%s)', (age, ends) => {
    const { runtime, nodes } = trackers(2);
    const [victim, survivor] = nodes;
    const track = (node: TrackerNode): Row => node.track('lamp');
    const first = age === 'older' ? track(victim!) : undefined;
    runtime.pass(5);
    const holder = survivor!.track('lamp');
    runtime.pass(5);
    const lamp = first ?? track(victim!);
    runtime.pass(1);
    die(nodes);
    runtime.pass(1);
    survivor!.orphans.dropSuperseded('lamp', holder);
    expect(survivor!.index.rowsOf('lamp')).toEqual([holder]);
    expect(survivor!.tombstones.has(lamp.registration)).toBe(ends);
    expect([...survivor!.orphans.tables()]).toEqual([]);
  });

  it("aren't tombstoned if their registration is still running on another node", () => {
    const { runtime, nodes } = trackers(3);
    const [victim, survivor, other] = nodes;
    const holder = survivor!.track('lamp');
    runtime.pass(5);
    const { registration } = victim!.track('lamp');
    other!.track('lamp', { registration });
    runtime.pass(1);
    die(nodes);
    runtime.pass(1);
    survivor!.orphans.dropSuperseded('lamp', holder);
    expect(survivor!.index.rowsOf('lamp').map(({ node }) => node)).toEqual([survivor!.id, other!.id]);
    expect(survivor!.tombstones.has(registration)).toBe(false);
  });
});

describe('a node that returns after being declared down', () => {
  it('has its rows and their groups restored', () => {
    const { runtime, nodes } = trackers(2);
    const [victim, survivor] = nodes;
    victim!.track('lamp', { groups: ['lights'] });
    runtime.pass(1);
    die(nodes);
    runtime.pass(1);
    expect([...survivor!.index.membersOf('lights')].map(({ orphaned }) => orphaned)).toEqual([true]);
    victim!.unlinkFrom(survivor!);
    victim!.linkTo(survivor!);
    runtime.pass(1);
    expect(survivor!.orphanNames()).toEqual([]);
    expect(survivor!.index.get('lamp')?.isRunning).toBe(true);
    expect([...survivor!.index.membersOf('lights')].length).toBe(1);
  });

  it.each([
    ['was replaced by a new activation', 0],
    ['was pinned', RowFlag.pinned],
  ])('has its table refetched without a ping if one of its rows %s', (_, flags) => {
    const { runtime, nodes } = trackers(2);
    const [owner, peer] = nodes;
    const lamp = owner!.track('lamp', { flags });
    owner!.track('other');
    owner!.rows.untrack(owner!.track('gone'), UntrackReason.moved);
    runtime.pass(1);
    peer!.declareDead(owner!.id);
    runtime.pass(1);
    const changes = peer!.changes.filter((name) => name === 'gone').length;
    if (!lamp.isPinned) peer!.orphans.dropSuperseded('lamp', peer!.track('lamp'));
    runtime.pass(1);
    peer!.linkTo(owner!);
    runtime.pass(1);
    const read = [...peer!.peerRows.tableOf(owner!.id)!.values()].map(({ name }) => name).sort();
    expect(read).toEqual(['lamp', 'other']);
    expect(peer!.changes.filter((name) => name === 'gone').length).toBe(changes);
  });

  it("doesn't have its table refetched if all its rows were retained", () => {
    const { runtime, nodes } = trackers(2);
    const [owner, peer] = nodes;
    owner!.track('lamp');
    owner!.track('other');
    runtime.pass(1);
    peer!.declareDead(owner!.id);
    runtime.pass(1);
    owner!.transport.sent.length = 0;
    peer!.linkTo(owner!);
    runtime.pass(1);
    const rows = owner!.transport.sent.filter(
      ({ frame: { kind } }) => kind === FrameKind.LogBatch || kind === FrameKind.Snapshot,
    );
    expect(rows).toEqual([]);
  });
});
