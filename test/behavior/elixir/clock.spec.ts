// Elixir's swarm orders changes with interval tree clocks. Here, every row has a single writer, so only
// activations of the same name need ordering. Their fencing tokens provide it: each is a hybrid logical clock
// timestamp.
import { describe, expect, it } from 'vitest';
import { HybridLogicalClock } from '../../../lib/common/runtime/hybrid-logical-clock.js';
import { Tombstones } from '../../../lib/kernel/registry/tombstones.js';
import { RegistryIndex, winsConflict } from '../../../lib/kernel/registry/registry-index.js';
import { PeerRows } from '../../../lib/kernel/registry/peer-rows.js';
import { Row } from '../../../lib/kernel/registry/row.js';
import { FrameDecoder, FrameEncoder } from '../../../lib/protocol/codec/frame-codec.js';
import { FrameKind, type LogEntry } from '../../../lib/protocol/frame.js';
import { rowContentOf, type RowContent } from '../../../lib/protocol/row-content.js';
import { ManualRuntime } from '../../unit/common/runtime/support/manual-runtime.js';
import { FakeTransport } from '../../unit/kernel/registry/support/fake-transport.js';
import { content, trackers } from '../../unit/kernel/registry/support/tracker-node.js';

/** Creates two nodes' clocks that have seen the same timestamps. Time is frozen. */
function forked(): { runtime: ManualRuntime; left: HybridLogicalClock; right: HybridLogicalClock } {
  const runtime = new ManualRuntime();
  return { runtime, left: new HybridLogicalClock(runtime), right: new HybridLogicalClock(runtime) };
}

function activation(fence: number, node: string): Row {
  return new Row(content('lamp', { fence }), node);
}

/** Returns a row's content as another node would read it, after encoding and decoding. */
function peeked(row: Row): RowContent {
  const batch = {
    kind: FrameKind.LogBatch,
    incarnation: 1,
    firstSeq: 1,
    needsAck: true,
    entries: [[0, rowContentOf(row)] as LogEntry],
  };
  const { kind, head } = new FrameEncoder().encode(batch);
  const frame = new FrameDecoder().decode(kind, Buffer.from(head));
  if (frame.kind !== FrameKind.LogBatch || frame.entries[0]?.[0] !== 0)
    throw new Error('it arrived as something else');
  return frame.entries[0][1];
}

/** Adds the rows in every possible order, and returns the IDs of the nodes whose row ends up visible. */
function shownWhateverTheOrder(rows: readonly Row[]): string[] {
  const shown = new Set<string>();
  for (const order of permutations(rows)) {
    const index = new RegistryIndex({ rowChanged: () => undefined, rowContested: () => undefined });
    for (const row of order) index.add(row);
    shown.add(index.get('lamp')?.node ?? 'nobody');
  }
  return [...shown];
}

function permutations<T>(items: readonly T[]): T[][] {
  if (items.length < 2) return [[...items]];
  return items.flatMap((first, at) =>
    permutations(items.filter((_, other) => other !== at)).map((rest) => [first].concat(rest)),
  );
}

describe('fencing tokens', () => {
  // Original: Forked clocks compare equal
  it('breaks a tie between equal tokens the same way on every node', () => {
    const { left, right } = forked();
    const fence = left.next();
    expect(right.next()).toBe(fence);
    const [a, b] = [activation(fence, 'a'), activation(fence, 'b')];
    expect([winsConflict(a, b), winsConflict(b, a)]).toEqual([true, false]);
    expect(shownWhateverTheOrder([a, b])).toEqual(['a']);
  });

  // Original: Peeked Clock has zero identity and still compares equal
  it('serializes a row without its node and preserves its token', () => {
    const { left } = forked();
    const row = activation(left.next(), 'node-a@h:1');
    const wire = peeked(row);
    expect(JSON.stringify(wire)).not.toContain('node-a');
    const copy = new Row(wire, 'node-a@h:1');
    expect(copy.fence).toBe(row.fence);
    expect(copy.hash).toBe(row.hash);
  });

  // Original: Clock with additional event is greater
  it('gives a later activation a greater token', () => {
    const { left, right } = forked();
    const before = right.next();
    const first = left.next();
    const second = left.next();
    expect(second).toBeGreaterThan(first);
    expect(second).toBeGreaterThan(before);
  });

  // Original: Peeked Clock with additional event is greater
  it('preserves the order of tokens through serialization', () => {
    const { left } = forked();
    const [first, second] = [activation(left.next(), 'a'), activation(left.next(), 'a')];
    const [older, newer] = [new Row(peeked(first), 'a'), new Row(peeked(second), 'a')];
    expect(newer.fence).toBeGreaterThan(older.fence);
    expect(newer.fence - older.fence, 'not a bit is lost').toBe(second.fence - first.fence);
  });

  // Original: Clocks with two parallel events are concurrent
  it('picks the same winner for concurrent activations in any arrival order', () => {
    const { runtime, left, right } = forked();
    const onLeft = activation(left.next(), 'b');
    runtime.pass(5);
    const onRight = activation(right.next(), 'a');
    const contested: string[] = [];
    const index = new RegistryIndex({
      rowChanged: () => undefined,
      rowContested: (name) => void contested.push(name),
    });
    index.add(onRight);
    index.add(onLeft);
    expect(contested).toEqual(['lamp']);
    expect(index.rowsOf('lamp')).toEqual([onLeft, onRight]);
    expect(shownWhateverTheOrder([onLeft, onRight])).toEqual(['b']);
  });

  // Original: Peeked Clocks with two parallel events are concurrent
  it('orders concurrent activations the same way on every node after replication', () => {
    const { runtime, nodes } = trackers(3);
    const [left, right, third] = nodes;
    left!.unlinkFrom(right!);
    const { left: clock, right: other } = forked();
    const older = left!.track('lamp', { fence: clock.next() });
    other.next();
    const newer = right!.track('lamp', { fence: other.next() });
    runtime.pass(1);
    left!.linkTo(right!);
    runtime.pass(1);
    for (const { index } of [left!, right!, third!]) {
      expect(index.rowsOf('lamp').map(({ node, fence }) => [node, fence])).toEqual([
        [left!.id, older.fence],
        [right!.id, newer.fence],
      ]);
    }
  });

  // Original: Clock with additional event can be joined
  it('advances a clock past a newer timestamp that it observes', () => {
    const { left, right } = forked();
    const own = left.next();
    for (let i = 0; i < 10; i++) right.next();
    const newer = right.next();
    left.observe(newer);
    const next = left.next();
    expect(next, 'the next stamp after the newer one').toBe(newer + 1);
    expect(next).toBeGreaterThan(own);
  });

  // Original: Peeked clock with additional event can be joined
  it("advances a node's clock when it reads a replicated row", () => {
    const { runtime, left, right } = forked();
    for (let i = 0; i < 5_000; i++) right.next();
    const row = activation(right.next(), 'a');
    const peerRows = new PeerRows({
      crashesChanged: () => undefined,
      replicaNodesChanged: () => undefined,
      registrationEnded: () => undefined,
      runtime,
      transport: new FakeTransport(runtime),
      clock: left,
      index: new RegistryIndex({ rowChanged: () => undefined, rowContested: () => undefined }),
      tombstones: new Tombstones(),
      rulesOutMove: () => true,
      count: () => undefined,
      trace: () => undefined,
    });
    peerRows.nodeLinked('a', 1, undefined);
    expect(left.next(), 'it has not heard of it').toBeLessThan(row.fence);
    peerRows.batchReceived('a', {
      kind: FrameKind.LogBatch,
      incarnation: 1,
      firstSeq: 1,
      needsAck: true,
      entries: [[0, peeked(row)]],
    });
    expect(left.next()).toBe(row.fence + 1);
  });

  // Original: Concurrent clocks can be joined and the joined clock contains events from both
  it('advances a clock past two concurrent timestamps', () => {
    const { runtime, left, right } = forked();
    for (let i = 0; i < 3_000; i++) right.next();
    const stamps = [left.next(), right.next()];
    for (const order of [stamps, [...stamps].toReversed()]) {
      const joined = new HybridLogicalClock(runtime);
      for (const stamp of order) joined.observe(stamp);
      expect(joined.next()).toBe(Math.max(...stamps) + 1);
    }
  });

  // Original: Concurrent clocks can be joined and new event is not concurrent anymore
  it('orders new activations after two clocks have observed each other', () => {
    const { left, right } = forked();
    for (let i = 0; i < 3_000; i++) right.next();
    const [onLeft, onRight] = [left.next(), right.next()];
    left.observe(onRight);
    right.observe(onLeft);
    const after = left.next();
    expect(after).toBeGreaterThan(onLeft);
    expect(after).toBeGreaterThan(onRight);
    right.observe(after);
    expect(right.next()).toBeGreaterThan(after);
  });
});
