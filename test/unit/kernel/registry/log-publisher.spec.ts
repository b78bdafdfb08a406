import { describe, expect, it } from 'vitest';
import { LOG_BYTES, LOG_LIMIT } from '../../../../lib/kernel/registry/own-log.js';
import { RowStatus, UntrackReason } from '../../../../lib/kernel/registry/row.js';
import { FrameEncoder } from '../../../../lib/protocol/codec/frame-codec.js';
import { FrameKind } from '../../../../lib/protocol/frame.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';
import { TrackerNode, trackers } from './support/tracker-node.js';

function pair(): { runtime: ManualRuntime; a: TrackerNode; b: TrackerNode } {
  const { runtime, nodes } = trackers(2);
  return { runtime, a: nodes[0]!, b: nodes[1]! };
}

/** Asserts that the node `at` has an up-to-date copy of the rows of `of`. */
function expectUpToDate(of: TrackerNode, at: TrackerNode): void {
  const { size, seq, digest } = of.stream.log.table;
  const copy = at.peerRows.tableOf(of.id);
  expect({ size: copy?.size, seq: copy?.seq, digest: copy?.digest }).toEqual({ size, seq, digest });
}

describe('the log stream', () => {
  it('reaches every peer within a tick, with all changes in one batch', () => {
    const { runtime, nodes } = trackers(4);
    const [host, ...peers] = nodes;
    const row = host!.track('lamp');
    host!.track('door', { status: RowStatus.starting });
    host!.rows.setGroups(row, ['lights']);
    host!.rows.untrack(host!.track('gone'), UntrackReason.ended);
    runtime.pass(1);
    for (const peer of peers) {
      expectUpToDate(host!, peer);
      expect(peer.view()).toEqual(host!.view());
      expect([...peer.index.membersOf('lights')].map(({ name }) => name)).toEqual(['lamp']);
      expect(host!.transport.of(FrameKind.LogBatch, peer.id)).toHaveLength(1);
    }
  });

  it('loses nothing if one tick has more changes than the log retains', () => {
    const { runtime, a, b } = pair();
    const count = LOG_LIMIT + 10;
    for (let i = 0; i < count; i++) a.track(`name-${i}`);
    runtime.pass(1);
    expect(b.peerRows.tableOf(a.id)?.size).toBe(count);
    expectUpToDate(a, b);
  });

  it('sends only the missing entries to a peer that reconnects', () => {
    const { runtime, a, b } = pair();
    for (let i = 0; i < 100; i++) a.track(`name-${i}`);
    runtime.pass(1);
    a.unlinkFrom(b);
    a.track('late');
    a.rows.untrack(a.rows.get('name-7')!, UntrackReason.ended);
    runtime.pass(1);
    const before = a.transport.sent.length;
    a.linkTo(b);
    runtime.pass(1);
    const ops = a.transport.sent
      .slice(before)
      .flatMap(({ frame }) => ('entries' in frame ? frame.entries : []));
    expect(ops).toHaveLength(2);
    expect(b.index.get('late')).toBeDefined();
    expect(b.index.get('name-7')).toBeUndefined();
    expectUpToDate(a, b);
  });

  it('starts after a later ping if the link was full when it opened', () => {
    const runtime = new ManualRuntime();
    const [a, b] = [new TrackerNode('a@h:1', runtime), new TrackerNode('b@h:2', runtime)];
    a.track('lamp');
    b.transport.room = 0;
    a.linkTo(b);
    runtime.pass(1);
    b.transport.room = Infinity;
    for (const ms of [1, 1_000, 1]) {
      a.ping();
      runtime.pass(ms);
    }
    expect(b.index.get('lamp')).toBeDefined();
    expect(a.caughtUp).toEqual([b.id]);
    expectUpToDate(a, b);
    expect(b.transport.of(FrameKind.LogRequest)).toHaveLength(1);
  });

  it('repairs a gap as soon as the next batch reveals it', () => {
    const { runtime, a, b } = pair();
    a.transport.loses = (frame) => frame.kind === FrameKind.LogBatch;
    a.track('lost');
    runtime.pass(1);
    a.transport.loses = () => false;
    a.track('next');
    runtime.pass(1);
    expect(b.index.get('lost')).toBeDefined();
    expect(b.counters['gaps']).toBe(1);
    expectUpToDate(a, b);
  });

  it('repairs a gap at the end of the log after the next ping', () => {
    const { runtime, a, b } = pair();
    a.transport.loses = (frame) => frame.kind === FrameKind.LogBatch;
    a.track('lost');
    runtime.pass(1);
    a.transport.loses = () => false;
    a.ping();
    runtime.pass(500);
    expect(b.index.get('lost')).toBeDefined();
    expectUpToDate(a, b);
  });

  it("doesn't report a gap if a ping overtakes a batch", () => {
    const { runtime, a, b } = pair();
    a.track('first');
    const state = a.stream.logStateFor(b.id);
    b.peerRows.compareDigest(a.id, {
      kind: FrameKind.Ping,
      id: 1,
      stamp: 1,
      incarnation: 1,
      eventLoopDelayMs: 0,
      clock: null,
      ...state,
    });
    runtime.pass(1_000);
    expect(b.counters['gaps']).toBeUndefined();
    expectUpToDate(a, b);
  });

  it('skips entries that were already applied', () => {
    const { runtime, a, b } = pair();
    a.track('one');
    runtime.pass(1);
    const seen = a.index.get('one')!;
    a.rows.untrack(seen, UntrackReason.ended);
    a.track('two');
    runtime.pass(1);
    const entries = a.stream.log.read(1, 100);
    b.peerRows.batchReceived(a.id, {
      kind: FrameKind.LogBatch,
      incarnation: 1,
      firstSeq: 1,
      needsAck: true,
      entries,
    });
    expect(b.view()).toEqual(a.view());
    expectUpToDate(a, b);
  });

  it('sends a snapshot to a peer that missed more entries than the log retains', () => {
    const { runtime, a, b } = pair();
    a.track('stays');
    a.track('goes');
    runtime.pass(1);
    a.unlinkFrom(b);
    a.rows.untrack(a.rows.get('goes')!, UntrackReason.ended);
    const row = a.track('busy');
    a.stream.log.flush();
    for (let i = 0; i < LOG_LIMIT; i++) a.rows.setGroups(row, [`g${i % 3}`]);
    a.linkTo(b);
    runtime.pass(100);
    expect(a.transport.of(FrameKind.Snapshot, b.id).length).toBeGreaterThan(0);
    expect(b.view()).toEqual(a.view());
    expectUpToDate(a, b);
  });

  it('limits its memory use if workers have large arguments', () => {
    const { runtime, a, b } = pair();
    const args = new Uint8Array(64 * 1024);
    const most = LOG_BYTES / args.length;
    a.track('stays', { args });
    runtime.pass(1);
    for (let i = 0; i < 2 * most; i++) {
      a.rows.untrack(a.track(`fleeting-${i}`, { args }), UntrackReason.ended);
      runtime.pass(1);
    }
    const { log } = a.stream;
    // Each worker has two entries: one with the arguments and one without.
    expect(log.seq - log.oldestSeq + 1).toBeLessThanOrEqual(2 * most);
    expect(log.seq - log.oldestSeq + 1).toBeGreaterThan(1.9 * most);
    expectUpToDate(a, b);
  });

  it('limits its memory use if long group lists keep changing', () => {
    const { runtime, a, b } = pair();
    const row = a.track('busy');
    runtime.pass(1);
    const groups = Array.from({ length: 1000 }, (_, index) => `group-${index}`);
    const { log } = a.stream;
    for (let i = 0; i < 2_500; i++) {
      a.rows.setGroups(row, groups.slice(i % 2));
      runtime.pass(1);
    }
    expect(log.seq - log.oldestSeq + 1).toBeLessThan(LOG_BYTES / (1000 * 16));
    expectUpToDate(a, b);
  });

  it('loses nothing if one tick exceeds the memory limit, and sends a snapshot to a peer that missed it', () => {
    const { runtime, nodes } = trackers(3);
    const [a, b, c] = nodes as [TrackerNode, TrackerNode, TrackerNode];
    a.track('first');
    runtime.pass(1);
    a.unlinkFrom(c);
    const args = new Uint8Array(64 * 1024);
    const count = (2.5 * LOG_BYTES) / args.length;
    for (let i = 0; i < count; i++) a.track(`name-${i}`, { args });
    runtime.pass(1);
    expect(b.peerRows.tableOf(a.id)?.size).toBe(count + 1);
    expectUpToDate(a, b);
    a.linkTo(c);
    runtime.pass(100);
    expect(a.transport.of(FrameKind.Snapshot, c.id).length).toBeGreaterThan(0);
    expectUpToDate(a, c);
  });

  it('repairs a digest mismatch using frames that can be encoded', () => {
    const { runtime, a, b } = pair();
    for (let i = 0; i < 10; i++) a.track(`name-${i}`);
    runtime.pass(1);
    const copy = b.peerRows.tableOf(a.id)!;
    b.index.remove(copy.delete('name-3')!);
    b.transport.sent.length = 0;
    a.ping();
    runtime.pass(100);
    expect(b.counters['differences']).toBe(1);
    expect(b.view()).toEqual(a.view());
    expectUpToDate(a, b);
    const encoder = new FrameEncoder();
    for (const { frame } of b.transport.sent) expect(() => encoder.encode(frame)).not.toThrow();
  });

  it("removes rows that the peer doesn't actually have", () => {
    const { runtime, a, b } = pair();
    a.track('right');
    runtime.pass(1);
    const other = new TrackerNode(a.id, runtime);
    const surplus = other.track('wrong');
    b.peerRows.tableOf(a.id)!.put(surplus);
    b.index.add(surplus);
    a.ping();
    runtime.pass(100);
    expect(b.view()).toEqual(a.view());
    expectUpToDate(a, b);
  });

  it('keeps a row missing from a snapshot if the worker may have moved to an unknown node', () => {
    for (const isRead of [true, false]) {
      const { runtime, a, b } = pair();
      const moved = a.track('lamp');
      runtime.pass(1);
      a.unlinkFrom(b);
      a.rows.untrack(moved, UntrackReason.moved);
      for (let i = 0; i < LOG_LIMIT; i++) a.rows.untrack(a.track('fleeting'), UntrackReason.ended);
      b.lacksRows = true;
      a.linkTo(b);
      runtime.pass(100);
      expect(b.index.lookup('lamp')?.node).toBe(a.id);
      expect(b.peerRows.awaitsSuccessor('lamp')).toBe(true);
      if (isRead) b.track('lamp', { fence: moved.fence + 1, registration: moved.registration });
      b.peerRows.rowContested('lamp');
      // The successor's row never arrives.
      b.peerRows.pongReceived(a.id, runtime.now());
      a.ping();
      if (!isRead) runtime.pass(5_000);
      expect(b.index.lookup('lamp')?.node).toBe(isRead ? b.id : undefined);
      expect(b.peerRows.awaitsSuccessor('lamp')).toBe(false);
    }
  });

  it('starts from scratch for a new incarnation', () => {
    const { runtime, a, b } = pair();
    a.track('before');
    runtime.pass(1);
    a.unlinkFrom(b);
    const again = new TrackerNode(a.id, runtime, 2);
    again.track('after');
    again.linkTo(b);
    runtime.pass(1);
    expect(b.peerRows.tableOf(a.id)?.incarnation).toBe(2);
    expect(b.peerRows.tableOf(a.id)?.get('before')).toBeUndefined();
    expectUpToDate(again, b);
  });

  it('resumes when a full link drains', () => {
    const { runtime, a, b } = pair();
    a.transport.room = 0;
    for (let i = 0; i < 1_000; i++) a.track(`name-${i}`);
    runtime.pass(1);
    expect(b.index.listedCount).toBe(0);
    expect(a.stream.logStateFor(b.id).seq).toBeNull();
    a.transport.room = 2;
    a.stream.linkDrained(b.id);
    runtime.pass(1);
    a.track('meanwhile');
    a.transport.room = Infinity;
    a.stream.linkDrained(b.id);
    runtime.pass(1);
    expect(b.index.listedCount).toBe(1_001);
    expectUpToDate(a, b);
  });

  it('sends a snapshot if the log has dropped entries while the link was full', () => {
    const { runtime, a, b } = pair();
    const gone = a.track('gone');
    runtime.pass(1);
    a.transport.room = 0;
    a.rows.untrack(gone, UntrackReason.ended);
    for (let i = 0; i < 600; i++) a.track(`name-${i}`);
    runtime.pass(1);
    for (let i = 0; i < LOG_LIMIT / 2; i++) a.rows.untrack(a.track('brief'), UntrackReason.ended);
    runtime.pass(1);
    const requests = b.transport.of(FrameKind.LogRequest).length;
    expect(a.stream.log.oldestSeq).toBeGreaterThan(2);
    // The link fills up again in the middle of the snapshot.
    for (const room of [1, Infinity]) {
      a.transport.room = room;
      a.stream.linkDrained(b.id);
      runtime.pass(1);
    }
    expect(b.view()).toEqual(a.view());
    expectUpToDate(a, b);
    expect(b.transport.of(FrameKind.LogRequest)).toHaveLength(requests);
  });

  it('sends rows that are added in the same tick in which a full link drains', () => {
    const { runtime, a, b } = pair();
    a.transport.room = 0;
    a.track('one');
    runtime.pass(1);
    a.transport.room = Infinity;
    a.track('two');
    a.stream.linkDrained(b.id);
    a.track('three');
    runtime.pass(1);
    expect(b.view()).toEqual(a.view());
    expect(b.counters['gaps']).toBeUndefined();
    expectUpToDate(a, b);
  });

  it('accepts a peer once per link, after sending all existing rows', () => {
    const { runtime, nodes } = trackers(0);
    const [a, b] = ['a', 'b'].map((name) => new TrackerNode(`${name}@h:1`, runtime));
    nodes.length = 0;
    for (let i = 0; i < 700; i++) a!.track(`name-${i}`);
    a!.linkTo(b!);
    runtime.pass(1);
    expect(a!.caughtUp).toEqual([b!.id]);
    const kinds = a!.transport.sent.filter(({ to }) => to === b!.id).map(({ frame }) => frame.kind);
    expect(kinds.at(-1)).toBe(FrameKind.JoinAccepted);
    expect(b!.index.listedCount).toBe(700);
    b!.transport.send(a!.id, { kind: FrameKind.LogRequest, incarnation: 1, seq: 3 });
    runtime.pass(1);
    expect(a!.caughtUp).toEqual([b!.id]);
    expect(b!.acceptedBy).toEqual([a!.id]);
  });

  it('accepts a peer later if the link is full', () => {
    const runtime = new ManualRuntime();
    const [a, b] = ['a', 'b'].map((name) => new TrackerNode(`${name}@h:1`, runtime));
    a!.track('lamp');
    // Leave room for only the log request and the rows.
    a!.transport.room = 2;
    a!.linkTo(b!);
    runtime.pass(1);
    expect(b!.acceptedBy).toEqual([]);
    a!.transport.room = Infinity;
    runtime.pass(100);
    expect(b!.acceptedBy).toEqual([a!.id]);
  });

  it("doesn't accept a peer twice if its link is replaced", () => {
    const runtime = new ManualRuntime();
    const [a, b] = ['a', 'b'].map((name) => new TrackerNode(`${name}@h:1`, runtime));
    a!.transport.room = 1;
    a!.linkTo(b!);
    runtime.pass(1);
    a!.unlinkFrom(b!);
    a!.transport.room = Infinity;
    a!.linkTo(b!);
    runtime.pass(100);
    expect(b!.acceptedBy).toEqual([a!.id]);
  });

  it('blocks the event loop for at most 5 ms while sending 100,000 rows', () => {
    const runtime = new ManualRuntime();
    const [a, b] = ['a', 'b'].map((name) => new TrackerNode(`${name}@h:1`, runtime));
    for (let i = 0; i < 100_000; i++) {
      a!.track(`name-${i}`);
      if (i % 20_000 === 0) a!.stream.log.flush();
    }
    runtime.pass(1);
    a!.transport.frameCostMs = 0.7;
    runtime.longestTaskMs = 0;
    runtime.measured(() => a!.linkTo(b!));
    runtime.pass(10_000);
    expect(b!.index.listedCount).toBe(100_000);
    expect(runtime.longestTaskMs).toBeGreaterThan(1);
    expect(runtime.longestTaskMs).toBeLessThanOrEqual(5);
    expectUpToDate(a!, b!);
  });

  it('sends the final state of rows that change during a snapshot', () => {
    const runtime = new ManualRuntime();
    const [a, b] = ['a', 'b'].map((name) => new TrackerNode(`${name}@h:1`, runtime));
    for (let i = 0; i < 20_000; i++) a!.track(`name-${i}`);
    a!.stream.log.flush();
    // With more entries than rows, the peer gets a snapshot instead of a log replay.
    for (let i = 0; i < 20_000; i++) a!.rows.setGroups(a!.rows.get(`name-${i}`)!, ['g']);
    runtime.pass(1);
    a!.transport.frameCostMs = 2;
    a!.linkTo(b!);
    for (let i = 0; i < 50; i++) {
      runtime.pass(1);
      a!.rows.untrack(a!.rows.get(`name-${i}`)!, UntrackReason.ended);
      a!.rows.untrack(a!.rows.get(`name-${19_999 - i}`)!, UntrackReason.ended);
      a!.track(`new-${i}`);
    }
    runtime.pass(10_000);
    expect(a!.transport.of(FrameKind.Snapshot).length).toBeGreaterThan(1);
    expect(b!.view()).toEqual(a!.view());
    expectUpToDate(a!, b!);
  });

  it('logs a single entry for a row that is added and changed in the same tick', () => {
    const { runtime, a, b } = pair();
    const row = a.track('lamp');
    a.rows.setGroups(row, ['g']);
    runtime.pass(1);
    expect(a.stream.log.seq).toBe(1);
    a.rows.setGroups(row, ['h']);
    runtime.pass(1);
    expect(a.stream.log.seq).toBe(2);
    expect(b.view()).toEqual(a.view());
    expectUpToDate(a, b);
  });

  it('sends only the delta when a row joins or leaves a group', () => {
    const { runtime, a, b } = pair();
    const row = a.track('lamp', { groups: Array.from({ length: 1_000 }, (_, index) => `group-${index}`) });
    runtime.pass(1);
    const changes = b.changes.length;
    a.rows.changeGroup(row, 'one-more', true);
    a.rows.changeGroup(row, 'group-7', false);
    // Repeated changes have no effect.
    a.rows.changeGroup(row, 'one-more', true);
    a.rows.changeGroup(row, 'group-7', false);
    runtime.pass(1);
    const ops = a.transport.of(FrameKind.LogBatch, b.id).at(-1)?.entries;
    expect(ops).toEqual([
      [3, 'lamp', 'one-more', true],
      [3, 'lamp', 'group-7', false],
    ]);
    expect(b.changes.length).toBe(changes + 2);
    expect([[...b.index.membersOf('one-more')].length, [...b.index.membersOf('group-7')].length]).toEqual([
      1, 0,
    ]);
    expect(b.view()).toEqual(a.view());
    expectUpToDate(a, b);
  });

  it("sends a row's current groups to a peer that reads an old entry", () => {
    const { runtime, a, b } = pair();
    a.track('first');
    runtime.pass(1);
    a.unlinkFrom(b);
    const row = a.track('lamp', { groups: ['stays', 'goes'] });
    a.stream.log.flush();
    for (const joins of [true, false, true]) a.rows.changeGroup(row, 'comes', joins);
    a.rows.changeGroup(row, 'goes', false);
    runtime.pass(1);
    a.linkTo(b);
    runtime.pass(1);
    expect(b.index.get('lamp')?.groups).toEqual(['stays', 'comes']);
    expect(a.transport.of(FrameKind.Snapshot, b.id)).toEqual([]);
    expectUpToDate(a, b);
  });

  it('is acknowledged immediately only if a caller is waiting', () => {
    const { runtime, a, b } = pair();
    const acks = (): number => b.transport.of(FrameKind.LogAck).length;
    a.track('no-caller-waits');
    runtime.pass(10);
    expect(acks()).toBe(0);
    let calls = 0;
    a.track('waits');
    a.stream.whenAcknowledged(1, undefined, () => calls++);
    runtime.pass(1);
    expect([acks(), calls]).toEqual([1, 1]);
    a.track('has-it-by-the-answer');
    a.stream.whenAcknowledged(1, b.id, () => calls++);
    runtime.pass(1);
    expect([acks(), calls]).toEqual([1, 2]);
    a.stream.whenAcknowledged(1, undefined, () => calls++);
    runtime.pass(1);
    expect([acks(), calls]).toEqual([2, 3]);
  });

  it('keeps frames small if rows have large arguments', () => {
    const { runtime, a, b } = pair();
    for (let i = 0; i < 300; i++) a.track(`name-${i}`, { args: new Uint8Array(64 * 1024) });
    runtime.pass(1);
    const encoder = new FrameEncoder();
    for (const { frame } of a.transport.sent) {
      expect(encoder.encode(frame).head.length).toBeLessThan(256 * 1024);
    }
    expectUpToDate(a, b);
  });
});

describe('whenAcknowledged', () => {
  function wait(node: TrackerNode, acks: number, asker?: string): { done: boolean; giveUp: () => void } {
    const state = { done: false, giveUp: (): void => undefined };
    state.giveUp = node.stream.whenAcknowledged(acks, asker, () => (state.done = true));
    return state;
  }

  it('calls back once enough peers have acknowledged', () => {
    const { runtime, nodes } = trackers(3);
    const [host] = nodes;
    host!.track('lamp');
    const waiting = wait(host!, 2);
    expect(waiting.done).toBe(false);
    runtime.pass(1);
    expect(waiting.done).toBe(true);
    expect(host!.stream.waitingForAcks).toBe(0);
  });

  it("doesn't require more peers than exist", () => {
    const { runtime, nodes } = trackers(1);
    nodes[0]!.track('lamp');
    const waiting = wait(nodes[0]!, 3);
    runtime.pass(1);
    expect(waiting.done).toBe(true);
  });

  it('counts the requesting peer without an acknowledgment, because it gets the row before the reply', () => {
    const { runtime, nodes } = trackers(2);
    const [host, asker] = nodes;
    asker!.transport.loses = (frame) => frame.kind === FrameKind.LogAck;
    host!.track('lamp');
    const waiting = wait(host!, 1, asker!.id);
    runtime.pass(1);
    expect(waiting.done).toBe(true);
  });

  it("doesn't count the requesting peer if its link was too full to send the row", () => {
    const { runtime, nodes } = trackers(2);
    const [host, asker] = nodes;
    host!.transport.room = 0;
    host!.track('lamp');
    const waiting = wait(host!, 1, asker!.id);
    runtime.pass(1);
    expect(waiting.done).toBe(false);
    host!.transport.room = Infinity;
    host!.stream.linkDrained(asker!.id);
    runtime.pass(1);
    expect(waiting.done).toBe(true);
  });

  it("asks as few peers as possible, and then all of them if those don't reply", () => {
    const { runtime, nodes } = trackers(4);
    const [host, ...peers] = nodes;
    const acks = (): number[] => peers.map((peer) => peer!.transport.of(FrameKind.LogAck).length);
    const before = acks();
    const since = (): number[] =>
      acks()
        .map((count, index) => count - before[index]!)
        .sort();
    host!.track('lamp');
    const waiting = wait(host!, 1);
    runtime.pass(1);
    expect([waiting.done, since()]).toEqual([true, [0, 0, 1]]);
    // Pause the peer that acknowledged: its link accepts frames, but it doesn't handle them.
    for (const peer of peers)
      if (peer!.transport.of(FrameKind.LogAck).length > 0) host!.transport.link(peer!.id);
    host!.track('door');
    const later = wait(host!, 1);
    runtime.pass(1);
    expect(later.done).toBe(false);
    runtime.pass(20);
    expect([later.done, since()]).toEqual([true, [1, 1, 1]]);
  });

  it('calls back after the next ping if an acknowledgment was lost', () => {
    const { runtime, nodes } = trackers(2);
    const [host, peer] = nodes;
    peer!.transport.loses = (frame) => frame.kind === FrameKind.LogAck;
    host!.track('lamp');
    const waiting = wait(host!, 1);
    runtime.pass(1);
    expect(waiting.done).toBe(false);
    peer!.transport.loses = () => false;
    host!.ping();
    runtime.pass(1);
    expect(waiting.done).toBe(true);
  });

  it('calls back when a peer that has the row reconnects', () => {
    const { runtime, nodes } = trackers(3);
    const [host, peer, other] = nodes;
    for (const node of [peer!, other!]) node.transport.loses = (frame) => frame.kind === FrameKind.LogAck;
    host!.track('lamp');
    const waiting = wait(host!, 1);
    runtime.pass(1);
    host!.unlinkFrom(peer!);
    peer!.transport.loses = () => false;
    host!.linkTo(peer!);
    runtime.pass(1);
    expect(waiting.done).toBe(true);
  });

  it('waits through a broken link until the peer is declared down or the caller cancels', () => {
    const { runtime, nodes } = trackers(2);
    const [host, peer] = nodes;
    peer!.transport.loses = (frame) => frame.kind === FrameKind.LogAck;
    host!.track('lamp');
    const [waiting, givenUp] = [wait(host!, 1), wait(host!, 1)];
    runtime.pass(1);
    givenUp.giveUp();
    expect(host!.stream.waitingForAcks).toBe(1);
    host!.unlinkFrom(peer!);
    expect(waiting.done).toBe(false);
    host!.declareDead(peer!.id);
    runtime.pass(1);
    expect(waiting.done).toBe(true);
    expect(givenUp.done).toBe(false);
  });
});
