import { describe, expect, it } from 'vitest';

import { FrameDecoder, FrameEncoder } from '../../../lib/protocol/codec/frame-codec.js';
import { MalformedFrameError } from '../../../lib/protocol/malformed-frame.error.js';
import { SentPatterns } from '../../../lib/protocol/codec/pattern-table.js';
import {
  FrameKind,
  type AnswerFrame,
  type CastFrame,
  type Frame,
  type StateOfferFrame,
  type PrepareMoveFrame,
  type WireError,
} from '../../../lib/protocol/frame.js';
import { RowFlag, RowStatus, UntrackReason } from '../../../lib/kernel/registry/row.js';
import { maxFrameBytes } from '../../../lib/transport/tcp/wire.js';
import { frames } from '../transport/support/random-frame.js';
import { Random } from '../transport/support/random.js';
import { content } from '../kernel/registry/support/tracker-node.js';

const encoder = new FrameEncoder();

function bytesOf(frame: Frame, patterns?: SentPatterns): Buffer {
  const { head, tail } = encoder.encode(frame, patterns);
  return Buffer.concat(tail === undefined ? [head] : [head, tail]);
}

/** Normalizes a value so that Buffers and Uint8Arrays with the same bytes compare equal. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('hex')}`;
  if (value instanceof Map) return plain([...value]);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, plain(item)]));
}

describe('frame codec', () => {
  it('round-trips every kind of frame, with interned and inline patterns', () => {
    expect(
      frames(new Random(1))
        .map(({ kind }) => kind)
        .sort((a, b) => a - b),
    ).toEqual(Object.values(FrameKind));
    const decoder = new FrameDecoder();
    const patterns = new SentPatterns();
    for (let seed = 1; seed <= 300; seed += 1) {
      for (const frame of frames(new Random(seed))) {
        const expected = plain(frame);
        expect(plain(decoder.decode(frame.kind, bytesOf(frame, patterns))), `seed ${seed}`).toEqual(expected);
        expect(plain(new FrameDecoder().decode(frame.kind, bytesOf(frame))), `seed ${seed}`).toEqual(
          expected,
        );
      }
    }
  });

  it('sends each pattern once per link, and inlines patterns once the table is full', () => {
    const patterns = new SentPatterns();
    const decoder = new FrameDecoder();
    const cast = (pattern: string): CastFrame => ({
      kind: FrameKind.Cast,
      name: 'n',
      pattern,
      from: '',
      hops: 0,
      body: Buffer.alloc(0),
    });
    const first = bytesOf(cast('a-long-pattern'), patterns);
    decoder.decode(FrameKind.Cast, first);
    const second = bytesOf(cast('a-long-pattern'), patterns);
    expect(second.length).toBeLessThan(first.length - 10);
    expect(decoder.decode(FrameKind.Cast, second)).toMatchObject({ pattern: 'a-long-pattern' });
    for (let index = 0; index < 3000; index += 1) {
      const bytes = bytesOf(cast(`p${index}`), patterns);
      expect(decoder.decode(FrameKind.Cast, bytes)).toMatchObject({ pattern: `p${index}` });
    }
    expect(() => new FrameDecoder().decode(FrameKind.Cast, second)).toThrow(
      /Cast\.pattern: ID .* never defined/,
    );
  });

  it('copies registry data out of the receive buffer, but returns bodies as views', () => {
    const decoder = new FrameDecoder();
    const kept = content('n', { args: new Uint8Array([1, 2, 3]) });
    const batch = bytesOf({
      kind: FrameKind.LogBatch,
      incarnation: 1,
      firstSeq: 1,
      needsAck: true,
      entries: [[0, kept]],
    });
    const seen = decoder.decode(FrameKind.LogBatch, batch);
    const answer = bytesOf({ kind: FrameKind.Answer, id: 1, body: Buffer.from('abc'), error: null });
    const viewed = decoder.decode(FrameKind.Answer, answer) as AnswerFrame;
    batch.fill(0);
    expect(seen).toMatchObject({ entries: [[0, kept]] });
    expect(viewed.body.buffer).toBe(answer.buffer);
  });

  it('encodes and decodes a large state without copying it', () => {
    const large = Buffer.alloc(1024 * 1024, 7);
    const arriving = content('n', { args: new Uint8Array([1, 2, 3]) });
    const prepare: PrepareMoveFrame = {
      kind: FrameKind.PrepareMove,
      timeoutMs: 5,
      workers: [
        [arriving, Buffer.from('small')],
        [arriving, large],
        [arriving, null],
        [arriving, null, true],
      ],
    };
    const offer: StateOfferFrame = { kind: FrameKind.StateOffer, offers: [['n', 1, 2, large, 3]] };
    for (const frame of [prepare, offer]) {
      const { head, tail } = new FrameEncoder().encode(frame);
      expect(tail).toBe(large);
      expect(head.length).toBeLessThan(200);
      const bytes = Buffer.concat([head, large]);
      const seen = new FrameDecoder().decode(frame.kind, bytes);
      const state =
        seen.kind === FrameKind.PrepareMove ? seen.workers[1]![1]! : (seen as StateOfferFrame).offers[0]![3];
      expect([state.buffer, state.length]).toEqual([bytes.buffer, large.length]);
      expect(plain(seen)).toEqual(plain(frame));
    }
    const bytes = bytesOf(prepare);
    const { workers } = new FrameDecoder().decode(FrameKind.PrepareMove, bytes) as PrepareMoveFrame;
    bytes.fill(0);
    // The registry keeps its own copy.
    expect(workers[0]![0]).toEqual(arriving);
  });

  it('fits a maximum-size state and its row in one frame', () => {
    const maxPayloadBytes = 64 * 1024 * 1024;
    const args = new Uint8Array(64 * 1024);
    const groups = Array.from({ length: 10_000 }, (_, index) => `group ${index} ${'g'.repeat(100)}`);
    const arriving = content('n'.repeat(1024), { args, groups });
    const state = new Uint8Array(maxPayloadBytes);
    const largest: Frame[] = [
      { kind: FrameKind.PrepareMove, timeoutMs: 5, workers: [[arriving, state]] },
      { kind: FrameKind.StateOffer, offers: [['n', 1, 2, state, 3]] },
    ];
    for (const frame of largest) {
      const { head, tail } = new FrameEncoder().encode(frame);
      expect(head.length + tail!.length).toBeLessThan(maxFrameBytes(maxPayloadBytes));
    }
  });

  it('accepts every valid row status, flag, and removal reason, and rejects other values', () => {
    const snapshot = (status: number, flags: number): Frame => ({
      kind: FrameKind.Snapshot,
      incarnation: 1,
      seq: 1,
      first: true,
      last: true,
      rows: [content('n', { status, flags })],
    });
    const allFlags = Object.values(RowFlag).reduce((sum, one) => sum + one, 0);
    for (const status of Object.values(RowStatus)) {
      for (let flags = 0; flags <= allFlags; flags += 1) {
        const frame = snapshot(status, flags);
        expect(new FrameDecoder().decode(frame.kind, bytesOf(frame))).toEqual(frame);
      }
    }
    const mostStatus = Math.max(...Object.values(RowStatus));
    for (const [status, flags] of [
      [mostStatus + 1, 0],
      [0, allFlags + 1],
      [-1, 0],
      [0.5, 0],
    ] as const) {
      expect(() => bytesOf(snapshot(status, flags)), `${status} ${flags}`).toThrow(RangeError);
    }
    const last = bytesOf(snapshot(mostStatus, allFlags));
    for (const [fromEnd, field] of [
      // The last four bytes are the empty `crashes`, `replicaNodes`, `lacksReplicas`, and `staysAwake` fields.
      [5, 'flags'],
      [6, 'status'],
    ] as const) {
      const bytes = Buffer.from(last);
      bytes[bytes.length - fromEnd]! += 1;
      expect(() => new FrameDecoder().decode(FrameKind.Snapshot, bytes)).toThrow(
        new RegExp(`Snapshot\\.rows\\.${field}`),
      );
    }
    for (const why of Object.values(UntrackReason)) {
      const frame: Frame = {
        kind: FrameKind.LogBatch,
        incarnation: 1,
        firstSeq: 1,
        needsAck: true,
        entries: [[1, 'n', why]],
      };
      const bytes = bytesOf(frame);
      expect(new FrameDecoder().decode(frame.kind, bytes)).toEqual(frame);
      bytes[bytes.length - 1] = Object.values(UntrackReason).length;
      expect(() => new FrameDecoder().decode(frame.kind, bytes)).toThrow(/LogBatch\.entries/);
    }
    const update = bytesOf({
      kind: FrameKind.LogBatch,
      incarnation: 1,
      firstSeq: 1,
      needsAck: true,
      entries: [[2, 'n', 4, []]],
    });
    update[update.length - 2]! += 1;
    expect(() => new FrameDecoder().decode(FrameKind.LogBatch, update)).toThrow(/LogBatch\.entries\.status/);
  });

  it('truncates an error message that is too long', () => {
    const reason = '漢'.repeat(400_000);
    const frame: Frame = { kind: FrameKind.MovePrepared, results: [['n', 1, 'failed', reason, 0]] };
    const seen = new FrameDecoder().decode(FrameKind.MovePrepared, bytesOf(frame));
    expect(seen).toMatchObject({ results: [['n', 1, 'failed', expect.stringMatching(/^漢+…$/), 0]] });
  });

  it('drops unserializable error details, and clamps timeouts', () => {
    const bad: WireError = { code: 'E', message: 'm', details: { f: () => 1 } };
    const seen = new FrameDecoder().decode(
      FrameKind.Answer,
      bytesOf({ kind: FrameKind.Answer, id: 1, body: Buffer.alloc(0), error: bad }),
    );
    expect(seen).toMatchObject({ error: { code: 'E', message: 'm' } });
    for (const [timeoutMs, arrives] of [
      [-3, 0],
      [Infinity, 604_800_000],
      [Number.NaN, 0],
    ] as const) {
      const bytes = bytesOf({ kind: FrameKind.Locate, id: 1, name: 'n', timeoutMs });
      expect(new FrameDecoder().decode(FrameKind.Locate, bytes)).toMatchObject({ timeoutMs: arrives });
    }
  });

  it.each<[string, number, number[]]>([
    ['Frame.kind', 99, []],
    ['Pong.id', FrameKind.Pong, []],
    ['Pong.viewVersion', FrameKind.Pong, [1]],
    ['Pong.end', FrameKind.Pong, [1, 1, 1]],
    ['Relay.kind', FrameKind.Relay, [1, 97, 1, 98, 1, FrameKind.Relay]],
    ['Relay.kind', FrameKind.Relay, [1, 97, 1, 98, 1, FrameKind.RelayControl]],
    ['Relay.kind', FrameKind.Relay, [1, 97, 1, 98, 1, 99]],
    ['SuspicionVote.vote', FrameKind.SuspicionVote, [1, 97, 1, 0, 9]],
    ['Handshake.body', FrameKind.RelayControl, [1, 97, 1, 98, 1, 0, 1, 1, 123]],
    ['StatusChange.status', FrameKind.StatusChange, [9]],
    ['Snapshot.first', FrameKind.Snapshot, [1, 1, 7]],
    ['LogBatch.entries', FrameKind.LogBatch, [1, 1, 1, 200, 1]],
    ['LogPosition.node', FrameKind.LogPosition, [50, 1]],
    ['MovePrepared.results', FrameKind.MovePrepared, [1, 1, 110, 1, 3, 0]],
    ['MoveDecision.decisions', FrameKind.MoveDecision, [1, 1, 110, 1, 2, 0]],
    ['StateOfferResult.results', FrameKind.StateOfferResult, [1, 1, 110, 1, 2]],
    ['StateOffer.offers.state', FrameKind.StateOffer, [1, 1, 110, 1, 2, 5, 0, 0, 0]],
    ['StateOffer.end', FrameKind.StateOffer, [1, 1, 110, 1, 2, 1, 0, 0, 0, 0]],
    ['Leave.end', FrameKind.Leave, [0]],
  ])('names the malformed field %s in the error', (what, kind, bytes) => {
    let thrown: unknown;
    try {
      new FrameDecoder().decode(kind, Buffer.from(bytes));
    } catch (caught) {
      thrown = caught;
    }
    expect(thrown).toBeInstanceOf(MalformedFrameError);
    expect(`${(thrown as MalformedFrameError).frame}.${(thrown as MalformedFrameError).field}`).toBe(what);
  });
});
