import { describe, expect, it } from 'vitest';
import type { RowTable } from '../../../../lib/kernel/registry/row-table.js';
import { Row, UntrackReason } from '../../../../lib/kernel/registry/row.js';
import { FrameKind, type OrphansFrame } from '../../../../lib/protocol/frame.js';
import { rowContentOf } from '../../../../lib/protocol/row-content.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { content, die, POLL_MS, TrackerNode, trackers } from './support/tracker-node.js';

describe('a live node', () => {
  it("is sent a registration's tombstone until it removes the row", () => {
    const { runtime, nodes } = trackers(2);
    const [owner, peer] = nodes;
    const lamp = owner!.track('lamp');
    runtime.pass(1);
    peer!.unlinkFrom(owner!);
    peer!.tombstones.add(lamp.name, lamp.registration);
    peer!.linkTo(owner!);
    runtime.pass(1);
    expect(owner!.receivedTombstones).toEqual(['lamp']);
    for (const times of [2, 3]) {
      owner!.ping();
      runtime.pass(1);
      expect(owner!.receivedTombstones).toEqual(Array.from({ length: times }, () => 'lamp'));
    }
    owner!.rows.untrack(lamp, UntrackReason.ended);
    runtime.pass(1);
    owner!.ping();
    runtime.pass(1);
    expect(owner!.receivedTombstones.length).toBe(3);
  });
});

describe("a dead node's rows", () => {
  it('are taken from the survivor with the highest log position', () => {
    const { runtime, nodes } = trackers(4);
    const [victim, informed, ...others] = nodes;
    const gone = victim!.track('gone');
    victim!.track('lamp');
    runtime.pass(1);
    for (const { id } of others) victim!.transport.unlink(id);
    victim!.rows.untrack(gone, UntrackReason.ended);
    victim!.track('last');
    runtime.pass(1);
    expect(others[0]!.index.get('last')).toBeUndefined();
    die(nodes);
    runtime.pass(POLL_MS / 2);
    for (const node of [informed!, ...others]) {
      expect(node.orphanNames()).toEqual(['lamp', 'last']);
      expect(node.orphans.isSettled).toBe(true);
    }
  });

  describe("when a survivor has read more of the dead node's log and has fewer rows", () => {
    /**
     * `further` has read more of the victim's log than `behind`. The lamp has moved to `holder`, which only
     * `further` is connected to. `further` connected after `ended` was unregistered, so it has no tombstone
     * for it.
     */
    function withFurtherSurvivor(): Record<'victim' | 'further' | 'behind' | 'holder', TrackerNode> & {
      runtime: ManualRuntime;
      ended: Row;
    } {
      const { runtime, nodes } = trackers(2);
      const [victim, behind] = nodes as [TrackerNode, TrackerNode];
      const { registration } = victim.track('lamp');
      const ended = victim.track('ended');
      runtime.pass(1);
      victim.transport.unlink(behind.id);
      victim.rows.untrack(ended, UntrackReason.ended);
      runtime.pass(1);
      const [further, holder] = ['further@h:8', 'holder@h:9'].map((id) => new TrackerNode(id, runtime)) as [
        TrackerNode,
        TrackerNode,
      ];
      for (const other of [victim, behind, holder]) further.linkTo(other);
      runtime.pass(1);
      further.declareDead(victim.id);
      holder.track('lamp', { registration });
      runtime.pass(1);
      further.orphans.dropSuperseded('lamp', further.index.get('lamp')!);
      runtime.pass(POLL_MS);
      expect([...further.orphans.tables()]).toEqual([]);
      return { runtime, victim, further, behind, holder, ended };
    }

    it('keeps a row whose worker moved to an unknown node, even if that node and the survivor crash', () => {
      const { runtime, victim, further, behind, holder, ended } = withFurtherSurvivor();
      behind.declareDead(victim.id);
      expect(behind.orphans.isSettled).toBe(false);
      runtime.pass(1);
      expect(behind.orphans.isSettled).toBe(true);
      expect(behind.orphanNames()).toEqual(['lamp']);
      // A missing row doesn't prove that the registration has ended.
      expect(behind.tombstones.has(ended.registration)).toBe(false);
      further.declareDead(holder.id);
      behind.declareDead(further.id);
      runtime.pass(10_000);
      expect(behind.orphanNames()).toEqual(['lamp']);
    });

    it('keeps all rows if the survivor crashes before saying which have ended', () => {
      const { runtime, victim, further, behind } = withFurtherSurvivor();
      further.transport.loses = (frame): boolean =>
        frame.kind === FrameKind.Orphans && frame.purpose === 'ended';
      behind.declareDead(victim.id);
      runtime.pass(1);
      expect(behind.orphans.isSettled).toBe(false);
      behind.declareDead(further.id);
      runtime.pass(1);
      expect(behind.orphans.isSettled).toBe(true);
      expect(behind.orphanNames()).toEqual(['ended', 'lamp']);
    });

    it('drops ended rows even if other frames from the survivor precede its reply', () => {
      const { runtime, victim, further, behind } = withFurtherSurvivor();
      behind.declareDead(victim.id);
      const { node, incarnation, seq, rows } = further.transport.of(FrameKind.Orphans).at(-1)!;
      expect(behind.orphans.isSettled).toBe(false);
      const left = {
        kind: FrameKind.Orphans,
        node,
        incarnation,
        seq,
        rows,
        first: true,
        last: true,
      } as const;
      behind.orphans.orphansReceived(further.id, { ...left, purpose: 'all' });
      behind.orphans.logPositionReceived(further.id, { kind: FrameKind.LogPosition, node, incarnation, seq });
      expect(behind.orphans.isSettled).toBe(false);
      runtime.pass(20_000);
      for (const { orphans, index } of [behind, further]) {
        expect(orphans.isSettled).toBe(true);
        expect(index.get('ended')).toBeUndefined();
      }
    });

    it('drops ended rows even if the survivor is waiting for a third node', () => {
      const { runtime, victim, further, behind } = withFurtherSurvivor();
      const silent = new TrackerNode('silent@h:6', runtime);
      silent.transport.loses = (): boolean => true;
      further.linkTo(silent);
      const more = {
        kind: FrameKind.LogPosition,
        node: victim.id,
        incarnation: victim.incarnation,
        seq: 99,
      } as const;
      further.orphans.logPositionReceived(silent.id, more);
      expect(further.orphans.isSettled).toBe(false);
      behind.declareDead(victim.id);
      runtime.pass(1);
      expect(behind.orphans.isSettled).toBe(true);
      runtime.pass(20_000);
      for (const { index } of [behind, further]) expect(index.get('ended')).toBeUndefined();
    });

    it('sends the rows once to a newly connected node that requests them', () => {
      const { runtime, victim, further, behind } = withFurtherSurvivor();
      behind.unlinkFrom(further);
      behind.declareDead(victim.id);
      runtime.pass(POLL_MS);
      behind.linkTo(further);
      runtime.pass(POLL_MS);
      const readBy = ({ orphans }: TrackerNode): number => orphans.logPositionOf(victim.id, 1);
      expect(readBy(behind)).toBeLessThan(readBy(further));
      const before = further.transport.of(FrameKind.Orphans, behind.id).length;
      for (let times = 0; times < 2; times++) behind.orphans.requestRest(further.id, victim.id, 1);
      runtime.pass(POLL_MS);
      expect(readBy(behind)).toBe(readBy(further));
      const left = further.transport.of(FrameKind.Orphans, behind.id).slice(before);
      expect(left.filter(({ purpose }) => purpose === 'all').length).toBe(1);
    });

    it('reports only tombstoned rows as ended if the queried node has read less of the log', () => {
      const { runtime, victim, further, behind } = withFurtherSurvivor();
      behind.declareDead(victim.id);
      runtime.pass(1);
      const [unknown, ended] = ['unknown', 'ended before'].map(
        (name) => new Row(content(name), victim.id),
      ) as [Row, Row];
      further.tombstones.add(ended.name, ended.registration);
      const rows = [rowContentOf(unknown), rowContentOf(ended)];
      const level = behind.orphans.logPositionOf(victim.id, 1);
      for (const [seq, over] of [
        [level + 1, [ended]],
        [level, [unknown, ended]],
      ] as const) {
        const frame = { kind: FrameKind.Orphans, node: victim.id, incarnation: 1, seq, rows } as const;
        further.orphans.orphansReceived(behind.id, { ...frame, purpose: 'query', first: true, last: true });
        expect(further.transport.of(FrameKind.Orphans, behind.id).at(-1)).toEqual({
          ...frame,
          purpose: 'ended',
          first: true,
          last: true,
          rows: over.map((row) => rowContentOf(row)),
        });
      }
    });
  });

  it('are agreed on even if the survivors detect the crash at different times', () => {
    const { runtime, nodes } = trackers(3);
    const [victim, first, second] = nodes;
    victim!.track('lamp');
    runtime.pass(1);
    victim!.transport.unlink(second!.id);
    victim!.track('last');
    runtime.pass(1);
    first!.declareDead(victim!.id);
    runtime.pass(100);
    second!.declareDead(victim!.id);
    runtime.pass(100);
    expect(second!.orphanNames()).toEqual(['lamp', 'last']);
    expect([first!.orphans.isSettled, second!.orphans.isSettled]).toEqual([true, true]);
  });

  describe('when there are many and a more up-to-date survivor sends fewer', () => {
    /** On `behind`, marking a row as an orphan and checking for its tombstone take 0.05 ms each. */
    function marking(): Record<'victim' | 'behind', TrackerNode> & { runtime: ManualRuntime; lamps: Row[] } {
      const { runtime, nodes } = trackers(4);
      const [victim, behind, further, holder] = nodes as [TrackerNode, TrackerNode, TrackerNode, TrackerNode];
      const lamps = Array.from({ length: 1_000 }, (_, index) => victim.track(`lamp-${index}`));
      runtime.pass(1_000);
      victim.transport.unlink(behind.id);
      // `behind` isn't connected to the node that the lamps move to.
      behind.unlinkFrom(holder);
      victim.track('last');
      runtime.pass(1_000);
      further.declareDead(victim.id);
      for (const { name, registration } of lamps) holder.track(name, { registration });
      runtime.pass(1_000);
      for (const { name } of lamps) further.orphans.dropSuperseded(name, further.index.get(name)!);
      behind.changing = (): void => runtime.spend(0.05);
      behind.tombstones.has = (): boolean => {
        runtime.spend(0.05);
        return false;
      };
      behind.declareDead(victim.id);
      return { runtime, victim, behind, lamps };
    }

    it('are marked ahead of their turn on request', () => {
      const { behind } = marking();
      behind.orphans.markNow('lamp-999');
      expect(['lamp-998', 'lamp-999'].map((name) => behind.index.get(name)?.orphaned)).toEqual([false, true]);
    });

    it('are all marked as orphans before they are replaced', () => {
      const { runtime, behind } = marking();
      runtime.pass(5_000);
      expect(behind.orphans.isSettled).toBe(true);
      const left = [...behind.orphans.rows()];
      expect(left.length).toBe(1_001);
      expect(left.filter(({ orphaned }) => !orphaned)).toEqual([]);
    });

    it("are refetched if their node returns before they're all marked", () => {
      const { runtime, victim, behind, lamps } = marking();
      let marked = 0;
      behind.changing = (): void => {
        runtime.spend(0.05);
        if (++marked === 500) runtime.defer(() => behind.linkTo(victim));
      };
      runtime.pass(10_000);
      expect(marked).toBeGreaterThan(500);
      expect(behind.orphanNames()).toEqual([]);
      expect(behind.index.listedCount).toBe(1_001);
      for (const lamp of lamps) victim.rows.untrack(lamp, UntrackReason.ended);
      runtime.pass(10_000);
      expect([...behind.index.visibleRows()].map(({ name }) => name)).toEqual(['last']);
    });
  });

  it('are left out of queued gossip if they end before the link is ready', () => {
    const runtime = new ManualRuntime();
    const [node, other] = [new TrackerNode('a@h:1', runtime), new TrackerNode('b@h:2', runtime)];
    node.linkTo(other);
    runtime.pass(10);
    const [gone, left] = ['gone', 'left'].map((name) => content(name));
    const told = (to: TrackerNode, purpose: 'all' | 'ended', seq: number, rows: OrphansFrame['rows']): void =>
      to.orphans.orphansReceived('c@h:3', {
        ...{ kind: FrameKind.Orphans, node: 'dead@h:7', incarnation: 1 },
        ...{ first: true, last: true, purpose, seq, rows },
      });
    told(node, 'all', 5, [gone!, left!]);
    told(other, 'all', 8, [left!]);
    runtime.pass(1);
    node.transport.room = 0;
    runtime.pass(10_000);
    told(node, 'all', 8, [left!]);
    told(node, 'ended', 8, [gone!]);
    runtime.pass(100);
    expect(node.orphanNames()).toEqual(['left']);
    node.transport.room = Infinity;
    runtime.pass(100);
    expect(node.transport.of(FrameKind.Orphans).map(({ purpose }) => purpose)).toContain('gossip');
    expect(other.orphanNames()).toEqual(['left']);
  });

  it('are sent again from the start if they are replaced while the link is full', () => {
    const { runtime, nodes } = trackers(2);
    const [node, other] = nodes as [TrackerNode, TrackerNode];
    const dead = { node: 'dead@h:7', incarnation: 1 };
    const all = { ...dead, kind: FrameKind.Orphans, first: true, last: true, purpose: 'all' } as const;
    const rows = Array.from({ length: 3_000 }, (_, index) => content(`lamp-${index}`));
    node.orphans.orphansReceived('c@h:3', { ...all, seq: 1, rows });
    runtime.pass(1);
    node.transport.room = 1;
    node.orphans.logPositionReceived(other.id, { ...dead, kind: FrameKind.LogPosition, seq: 0 });
    runtime.pass(1);
    node.orphans.orphansReceived('c@h:3', { ...all, seq: 2, rows: [...rows, content('last')] });
    runtime.pass(1);
    node.transport.room = Infinity;
    runtime.pass(100);
    const starts = node.transport.of(FrameKind.Orphans).filter(({ first }) => first);
    expect(starts.map(({ seq }) => seq)).toEqual([1, 2]);
    expect(other.orphanNames().length).toBe(3_001);
  });

  it('need only one LogPosition frame per survivor if none are left', () => {
    const { runtime, nodes } = trackers(3);
    const [victim, first, second] = nodes as [TrackerNode, TrackerNode, TrackerNode];
    victim.rows.untrack(victim.track('gone'), UntrackReason.ended);
    runtime.pass(1);
    let told = 0;
    for (const { transport } of [first, second]) {
      transport.loses = ({ kind }): boolean => {
        if (kind === FrameKind.LogPosition) told++;
        return false;
      };
    }
    first.declareDead(victim.id);
    runtime.pass(POLL_MS);
    second.declareDead(victim.id);
    runtime.pass(POLL_MS);
    expect(told).toBe(2);
    for (const { orphans } of [first, second]) {
      expect(orphans.isSettled).toBe(true);
      expect([...orphans.tables()]).toEqual([]);
    }
  });

  it("arrive complete even if two survivors' frames are interleaved", () => {
    const runtime = new ManualRuntime();
    const node = new TrackerNode('a@h:1', runtime);
    const rows = ['one', 'two', 'three'].map((name) => content(name));
    const part = (from: string, index: number): void => {
      const position = { first: index === 0, last: index === 2, rows: [rows[index]!] };
      const frame = { kind: FrameKind.Orphans, node: 'dead@h:7', incarnation: 1, seq: 3, ...position };
      node.orphans.orphansReceived(from, { ...frame, purpose: 'all' });
    };
    part('b', 0);
    part('b', 1);
    part('c', 0);
    part('b', 2);
    part('c', 1);
    part('c', 2);
    expect(node.orphanNames()).toEqual(['one', 'three', 'two']);
  });

  describe("while a survivor's rows replace them in time slices", () => {
    const NAMES = Array.from({ length: 1_000 }, (_, index) => `lamp-${index}`);
    const DEAD = 'dead@h:7';
    const WHOLE = { kind: FrameKind.Orphans, node: DEAD, incarnation: 1, first: true, last: true } as const;

    /**
     * `node` has older rows for every name but the last. A survivor has just sent it newer rows for every
     * name but the first.
     */
    function replacing(): { runtime: ManualRuntime; node: TrackerNode; older: Row[]; newer: Row[] } {
      const runtime = new ManualRuntime();
      const [node, further] = [new TrackerNode('a@h:1', runtime), new TrackerNode('c@h:3', runtime)];
      node.linkTo(further);
      runtime.pass(1);
      const of = (name: string): Row => new Row(content(name, { registration: `r ${name}` }), DEAD);
      const send = (to: TrackerNode, from: string, seq: number, rows: readonly Row[]): void => {
        const frame = { kind: FrameKind.Orphans, node: DEAD, incarnation: 1, seq, purpose: 'all' } as const;
        const wires = rows.map((row) => rowContentOf(row));
        to.orphans.orphansReceived(from, { ...frame, first: true, last: true, rows: wires });
      };
      const [older, newer] = [NAMES.slice(0, -1).map(of), NAMES.slice(1).map(of)];
      send(node, 'b@h:2', 1, older);
      send(further, 'b@h:2', 2, newer);
      runtime.pass(1);
      // From here on, each index change takes 0.05 ms.
      node.changing = (): void => runtime.spend(0.05);
      runtime.measured(() => send(node, further.id, 2, newer));
      return { runtime, node, older, newer };
    }

    it('blocks the event loop for at most 5 ms, and settles after the last row', () => {
      const { runtime, node, newer } = replacing();
      expect(node.orphans.isSettled).toBe(false);
      const settled = node.settled;
      runtime.pass(1_000);
      expect(runtime.longestTaskMs).toBeLessThanOrEqual(5);
      expect(node.orphans.isSettled).toBe(true);
      expect(node.settled).toBe(settled + 1);
      expect(node.orphanNames()).toEqual(NAMES.slice(1).sort());
      for (const { name, fence } of newer) expect(node.index.get(name)?.fence).toBe(fence);
      expect(node.index.get(NAMES[0]!)).toBeUndefined();
    });

    it('skips names that were unregistered or taken by another node in the meantime', () => {
      const { runtime, node } = replacing();
      const [ended, held] = NAMES.slice(-3);
      node.tombstones.add('name', `r ${ended}`);
      node.orphans.registrationEnded(ended!, `r ${ended}`);
      const holder = node.track(held!, { registration: `r ${held}` });
      node.orphans.dropSuperseded(held!, holder);
      // The survivor has no row for the first name, which another node takes briefly.
      const brief = node.track(NAMES[0]!, { registration: `r ${NAMES[0]}` });
      node.orphans.dropSuperseded(NAMES[0]!, brief);
      node.rows.untrack(brief, UntrackReason.withdrawn);
      runtime.pass(1_000);
      expect(node.transport.of(FrameKind.Orphans).filter(({ purpose }) => purpose === 'query')).toEqual([]);
      expect(node.index.get(ended!)).toBeUndefined();
      expect(node.index.rowsOf(held!)).toEqual([holder]);
      expect(node.orphanNames().length).toBe(NAMES.length - 3);
    });

    it("applies a second survivor's rows afterward", () => {
      const { runtime, node } = replacing();
      node.orphans.orphansReceived('d@h:4', { ...WHOLE, seq: 3, purpose: 'all', rows: [content('latest')] });
      runtime.pass(2_000);
      expect(node.orphans.isSettled).toBe(true);
      expect(node.orphanNames()).toContain('latest');
    });

    it("doesn't report a row as ended that it has yet to apply", () => {
      const { runtime, node, newer } = replacing();
      const rows = [rowContentOf(newer.at(-1)!), content('gone')];
      node.orphans.orphansReceived('c@h:3', { ...WHOLE, seq: 1, purpose: 'query', rows });
      runtime.pass(1_000);
      const replies = node.transport.of(FrameKind.Orphans).filter(({ purpose }) => purpose === 'ended');
      expect(replies.flatMap((reply) => reply.rows.map(({ name }) => name))).toEqual(['gone']);
    });

    it('keeps the rows of a node that is being revived, even if a survivor reports them as ended', () => {
      const { runtime, node, newer } = replacing();
      node.orphans.revive(DEAD, 1, () => undefined);
      node.orphans.orphansReceived('c@h:3', {
        ...WHOLE,
        seq: 2,
        purpose: 'ended',
        rows: [rowContentOf(newer[0]!)],
      });
      runtime.pass(1_000);
      expect(node.index.lookup(newer[0]!.name)?.fence).toBe(newer[0]!.fence);
    });

    it('hands over the complete table if the node is revived, in slices of at most 5 ms', () => {
      const { runtime, node, older, newer } = replacing();
      let table: RowTable | undefined;
      node.orphans.revive(DEAD, 1, (whole) => (table = whole));
      expect([table, node.orphans.isSettled]).toEqual([undefined, false]);
      runtime.longestTaskMs = 0;
      runtime.pass(1_000);
      expect(runtime.longestTaskMs).toBeLessThanOrEqual(5);
      expect(node.orphans.isSettled).toBe(true);
      // Only the revived node knows whether the first registration has ended, so its log is read again.
      expect([...table!.values()].map(({ name }) => name)).toEqual([...NAMES.slice(1), NAMES[0]]);
      for (const name of NAMES) expect(node.index.rowsOf(name)).toEqual([table!.get(name)]);
      expect(table!.get(NAMES[0]!)?.fence).toBe(older[0]!.fence);
      expect([node.index.listedCount, table!.isIncomplete]).toEqual([newer.length + 1, true]);
    });

    it('marks all rows as orphans again if the node goes down during its revival', () => {
      const { runtime, node, newer } = replacing();
      runtime.pass(1_000);
      let tables = 0;
      runtime.measured(() => node.orphans.revive(DEAD, 1, () => tables++));
      const living = node.index.listedCount;
      expect(living).toBeGreaterThan(0);
      expect(living).toBeLessThan(newer.length);
      expect(newer.every((row) => node.orphans.isReviving(row))).toBe(true);
      node.declareDead(DEAD);
      runtime.pass(1_000);
      expect([tables, node.index.listedCount, node.orphans.isSettled]).toEqual([0, 0, true]);
      expect(node.orphanNames()).toEqual(NAMES.slice(1).sort());
      expect(newer.some((row) => node.orphans.isReviving(row))).toBe(false);
    });

    it('hands the table to the newest link if the node reconnects again during its revival', () => {
      const { runtime, node } = replacing();
      runtime.pass(1_000);
      const given: string[] = [];
      node.members.set(DEAD, 1);
      runtime.measured(() => node.orphans.revive(DEAD, 1, () => given.push('first')));
      node.orphans.revive(DEAD, 1, (table) => given.push(`second: ${table?.size} rows`));
      expect(given).toEqual([]);
      runtime.pass(1_000);
      node.orphans.revive(DEAD, 1, (table) => given.push(String(table)));
      expect(given).toEqual([`second: ${NAMES.length - 1} rows`, 'undefined']);
    });
  });

  it('are settled after pollMs, or once the awaited survivor disconnects', () => {
    const { runtime, nodes } = trackers(3);
    const [victim, quick, slow] = nodes;
    victim!.track('lamp');
    runtime.pass(1);
    quick!.declareDead(victim!.id);
    runtime.pass(POLL_MS - 1);
    expect(quick!.orphans.isSettled).toBe(false);
    runtime.pass(1);
    expect(quick!.orphans.isSettled).toBe(true);
    const [again] = [new TrackerNode('x@h:9', runtime)];
    again.linkTo(quick!);
    runtime.pass(1);
    quick!.declareDead(again.id);
    expect(quick!.orphans.isSettled).toBe(false);
    quick!.unlinkFrom(slow!);
    expect(quick!.orphans.isSettled).toBe(true);
    expect(quick!.settled).toBeGreaterThan(0);
  });

  it('reach a survivor whose link was temporarily full', () => {
    const { runtime, nodes } = trackers(3);
    const [victim, informed, behind] = nodes;
    victim!.transport.unlink(behind!.id);
    for (let i = 0; i < 1_000; i++) victim!.track(`name-${i}`);
    runtime.pass(1);
    informed!.transport.room = 2;
    die(nodes);
    runtime.pass(50);
    expect(behind!.orphanNames()).toEqual([]);
    informed!.transport.room = Infinity;
    runtime.pass(50);
    expect(behind!.orphanNames()).toHaveLength(1_000);
  });

  it('are sent to a newly connected node before JoinAccepted', () => {
    const { runtime, nodes } = trackers(2);
    const [victim, survivor] = nodes;
    for (let i = 0; i < 600; i++) victim!.track(`name-${i}`);
    runtime.pass(1);
    die(nodes);
    runtime.pass(1);
    const late = new TrackerNode('late@h:9', runtime);
    survivor!.linkTo(late);
    runtime.pass(1);
    expect(late.orphanNames()).toHaveLength(600);
    const kinds = survivor!.transport.sent.filter(({ to }) => to === late.id).map(({ frame }) => frame.kind);
    expect(kinds.lastIndexOf(FrameKind.Orphans)).toBeLessThan(kinds.indexOf(FrameKind.JoinAccepted));
  });

  it("aren't resurrected by a node that missed the unregistration", () => {
    const { runtime, nodes } = trackers(2);
    const [victim, away] = nodes;
    const lamp = victim!.track('lamp');
    runtime.pass(1);
    die(nodes);
    runtime.pass(1);
    const knowing = new TrackerNode('knowing@h:9', runtime);
    knowing.tombstones.add(lamp.name, lamp.registration);
    away!.linkTo(knowing);
    runtime.pass(1);
    expect(knowing.index.get('lamp')).toBeUndefined();
    expect(away!.receivedTombstones).toEqual(['lamp']);
    away!.orphans.registrationEnded('lamp', lamp.registration);
    expect(away!.index.get('lamp')).toBeUndefined();
    expect([...away!.orphans.tables()]).toEqual([]);
  });

  /**
   * Connects two survivors. `early` declared the victim down before it added a row, which only `late` has
   * received.
   */
  function readUnequally() {
    const runtime = new ManualRuntime();
    const [early, late] = [new TrackerNode('a@h:1', runtime), new TrackerNode('b@h:2', runtime)];
    const victim = new TrackerNode('c@h:3', runtime);
    early.linkTo(victim);
    late.linkTo(victim);
    runtime.pass(1);
    early.declareDead(victim.id);
    victim.track('lamp');
    runtime.pass(1);
    early.linkTo(late);
    return { runtime, early, late, victim };
  }

  it('reach a survivor that declared the node down before connecting to the others', () => {
    const { runtime, early, late, victim } = readUnequally();
    late.declareDead(victim.id);
    runtime.pass(POLL_MS);
    expect(early.orphanNames()).toEqual(['lamp']);
  });

  it('reach a survivor that declared the node down early, even if its link is full at first', () => {
    const { runtime, early, late, victim } = readUnequally();
    runtime.pass(1);
    early.transport.room = 0;
    late.declareDead(victim.id);
    runtime.pass(POLL_MS / 4);
    early.transport.room = Infinity;
    runtime.pass(POLL_MS / 4);
    expect(early.orphanNames()).toEqual(['lamp']);
  });

  it("aren't settled by a stale log position from a survivor that has since reconnected to the node", () => {
    const { runtime, nodes } = trackers(3);
    const [victim, hasty, calm] = nodes;
    victim!.track('lamp');
    runtime.pass(1);
    hasty!.declareDead(victim!.id);
    runtime.pass(1);
    victim!.unlinkFrom(hasty!);
    hasty!.linkTo(victim!);
    runtime.pass(60_000);
    victim!.transport.unlink(calm!.id);
    victim!.track('last');
    runtime.pass(1);
    calm!.declareDead(victim!.id);
    expect(calm!.orphans.isSettled).toBe(false);
    hasty!.declareDead(victim!.id);
    runtime.pass(POLL_MS / 2);
    expect(calm!.orphans.isSettled).toBe(true);
    expect(calm!.orphanNames()).toEqual(['lamp', 'last']);
  });

  it('are settled immediately if a survivor reported its log position in advance, even after many such reports', () => {
    const [calm, hasty] = trackers(2).nodes;
    const sendEarlyPosition = (node: string): void =>
      calm!.orphans.logPositionReceived(hasty!.id, {
        kind: FrameKind.LogPosition,
        node,
        incarnation: 1,
        seq: 0,
      });
    const ids = Array.from({ length: 1_100 }, (_, index) => `c${index}@h:9`);
    for (const id of ids) {
      calm!.members.set(id, 1);
      sendEarlyPosition(id);
    }
    calm!.declareDead(ids.at(-1)!);
    expect(calm!.orphans.isSettled).toBe(true);
  });

  it("are discarded if the sender's link closes midway", () => {
    const runtime = new ManualRuntime();
    const node = new TrackerNode('a@h:1', runtime);
    const rows = [content('lamp')];
    const frame = {
      kind: FrameKind.Orphans,
      node: 'dead@h:7',
      incarnation: 1,
      seq: 3,
      purpose: 'all',
    } as const;
    node.orphans.orphansReceived('b@h:2', { ...frame, first: true, last: false, rows });
    node.orphans.nodeUnlinked('b@h:2');
    node.orphans.orphansReceived('b@h:2', { ...frame, first: false, last: true, rows: [] });
    expect(node.orphanNames()).toEqual([]);
    expect([...node.orphans.tables()].filter(({ size }) => size > 0)).toEqual([]);
  });

  it("aren't orphaned on a node that still considers their node a member", () => {
    const { runtime, nodes } = trackers(3);
    const [victim, hasty, calm] = nodes;
    victim!.track('lamp');
    runtime.pass(1);
    hasty!.declareDead(victim!.id);
    runtime.pass(POLL_MS);
    expect(calm!.index.get('lamp')?.isRunning).toBe(true);
    expect(calm!.orphanNames()).toEqual([]);
  });
});
