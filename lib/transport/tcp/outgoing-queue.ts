import { Buffer } from 'node:buffer';
import type { EncodedFrame, FrameEncoder } from '../../protocol/codec/frame-codec.js';
import type { SentPatterns } from '../../protocol/codec/pattern-table.js';
import type { Frame } from '../../protocol/frame.js';
import type { BatchSealer } from './batch-cipher.js';
import { isReply, Lane, laneOf, type Account, type LaneName, type QueuedFrame } from './lane.js';
import { COPIED_BYTES, UnitBuffer } from './unit-buffer.js';
import {
  REPLY_BUDGET_BYTES,
  MAX_REPLY_TRANSFERS,
  FRAGMENT_BYTES,
  FRAGMENT_WINDOW,
  UnitKind,
  WHOLE_FRAME_BYTES,
} from './wire.js';

/** The connection that an `OutgoingQueue` writes to. */
export interface UnitOutput {
  /** The number of bytes written but not yet accepted by the operating system. */
  readonly backlog: number;
  write(pieces: readonly Uint8Array[]): void;
}

/**
 * The socket backlog limit: large enough to keep the connection busy, but small enough not to delay pings.
 */
const BACKLOG_BYTES = 256 * 1024;
/** The number of bytes that a lane may write before yielding to the next lane. */
const TURN_BYTES = 64 * 1024;

/**
 * Queues the frames for one peer and schedules the order in which they're written.
 *
 * - *Urgent* frames (pings) and flow control credits are written first.
 * - The *ordered* (registry, requests, and replies), *messages* (calls, casts, and publishes), *bulk* (worker
 *   states), and *streams* lanes are served round-robin. Each lane is FIFO, so a reply never overtakes an
 *   earlier log batch, and a call never overtakes an earlier call.
 * - A frame larger than `WHOLE_FRAME_BYTES` is fragmented, with at most `FRAGMENT_WINDOW` fragments
 *   unacknowledged. It blocks its own lane until the last fragment is written, but not the others. A large
 *   reply doesn't even block its own lane, because no later frame depends on it.
 */
export class OutgoingQueue {
  private readonly lanes = {
    ordered: new Lane(),
    messages: new Lane(),
    bulk: new Lane(),
    streams: new Lane(),
  };
  private replies: QueuedFrame[] = [];
  private readonly replyAccount: Account = { bytes: 0 };
  private readonly units: UnitBuffer;
  private readonly turns = [
    () => this.writeLane(this.lanes.ordered),
    () => this.writeLane(this.lanes.messages),
    () => this.writeReplyFragment(),
    () => this.writeLane(this.lanes.bulk),
    () => this.writeLane(this.lanes.streams),
  ];
  private nextTurn = 0;
  private unacknowledged = 0;
  private replyTransfers = 0;
  private replyTransferBytes = 0;
  private nextTransfer = 1;
  /** The uncopied body of the most recently encoded frame, if any. */
  private tail: Uint8Array | undefined;

  /**
   * @param protocol the link's protocol version
   * @param sealer seals each write. Only used if the link has a secret and isn't using TLS 1.3.
   */
  constructor(
    protocol: number,
    private readonly output: UnitOutput,
    sealer?: BatchSealer,
  ) {
    this.units = new UnitBuffer(protocol, sealer);
  }

  get bytes(): number {
    return this.waitingBytes + this.units.gathered + this.output.backlog;
  }

  /**
   * Returns the number of bytes queued in the lane for this frame kind, excluding replies. A large frame that
   * is currently being sent is also excluded, so that it doesn't crowd out the frames behind it.
   */
  waitingWith(kind: number): number {
    const lane = this.laneFor(laneOf(kind));
    return lane === undefined ? 0 : lane.bytesBehindTransfer;
  }

  /** True if no frames are queued here, although the operating system may still be sending earlier ones. */
  get isEmpty(): boolean {
    return !this.hasFrames && this.units.gathered === 0;
  }

  /**
   * Queues a frame for `pump` to write.
   *
   * @param owned true if the caller won't reuse the memory behind `frame.head`, so it doesn't have to be
   * copied
   */
  add(frame: EncodedFrame, owned: boolean): void {
    const { kind, head, tail } = frame;
    const lane = this.laneFor(laneOf(kind));
    const bytes = head.length + (tail === undefined ? 0 : tail.length);
    if (lane === undefined || (bytes <= WHOLE_FRAME_BYTES && lane.first === undefined && !this.isBackedUp)) {
      this.write(kind, owned || head.length <= COPIED_BYTES ? head : Buffer.from(head), tail);
      return;
    }
    const account = isReply(kind) ? this.replyAccount : lane;
    lane.push({ kind, head: owned ? head : Buffer.from(head), tail, bytes, account, sent: 0, transfer: 0 });
    account.bytes += bytes;
  }

  /** True if a small frame of this kind can skip its lane's queue and be written immediately. */
  isClearFor(kind: number): boolean {
    const lane = this.laneFor(laneOf(kind));
    return lane === undefined || (lane.first === undefined && !this.isBackedUp);
  }

  /**
   * Encodes a frame directly into the output buffer and returns its size. Check `isClearFor` first, and call
   * `take` to commit the frame.
   */
  encode(encoder: FrameEncoder, frame: Frame, patterns: SentPatterns): number {
    this.units.open();
    this.tail = encoder.encodeInto(this.units, frame, patterns);
    return this.units.opened + (this.tail === undefined ? 0 : this.tail.length);
  }

  /** Commits the frame from the last `encode` call. If this isn't called, the next frame overwrites it. */
  take(kind: number): void {
    const { units, tail } = this;
    this.tail = undefined;
    const bytes = units.opened + (tail === undefined ? 0 : tail.length);
    if (bytes <= WHOLE_FRAME_BYTES) {
      units.close(kind, tail);
      if (tail !== undefined) units.releaseWhenWritten(tail);
    } else this.add({ kind, head: units.takeOpened(), tail }, true);
  }

  /** Writes a control unit ahead of all queued frames. */
  addUrgent(kind: number, body: Uint8Array): void {
    this.units.append(kind, body);
  }

  /** Records that the peer received `count` fragments. Returns false if that's more than were outstanding. */
  acknowledge(count: number): boolean {
    if (count > this.unacknowledged) return false;
    this.unacknowledged -= count;
    return true;
  }

  /** Writes as much queued data as the connection will currently accept. */
  pump(): void {
    let idle = 0;
    while (idle < this.turns.length && this.hasFrames && !this.isBackedUp) {
      const takeTurn = this.turns[this.nextTurn] as () => boolean;
      this.nextTurn = (this.nextTurn + 1) % this.turns.length;
      idle = takeTurn() ? 0 : idle + 1;
    }
    if (this.units.gathered > 0) this.output.write(this.units.drain());
    this.units.written(this.output.backlog);
  }

  /** Discards all frames that haven't been written yet. */
  clear(): void {
    for (const lane of Object.values(this.lanes)) lane.clear();
    this.replies = [];
    this.replyAccount.bytes = 0;
  }

  /** True if any frame is queued. This can't use the byte count, because some frames are empty. */
  private get hasFrames(): boolean {
    const { ordered, messages, bulk, streams } = this.lanes;
    return Boolean(ordered.first ?? messages.first ?? bulk.first ?? streams.first ?? this.replies[0]);
  }

  private get waitingBytes(): number {
    const { ordered, messages, bulk, streams } = this.lanes;
    return ordered.bytes + messages.bytes + bulk.bytes + streams.bytes + this.replyAccount.bytes;
  }

  private get isBackedUp(): boolean {
    return this.units.gathered + this.output.backlog >= BACKLOG_BYTES;
  }

  /** Writes one round's worth of frames from a lane. Returns false if it made no progress. */
  private writeLane(lane: Lane): boolean {
    let taken = 0;
    let moved = false;
    for (let frame = lane.first; frame !== undefined && taken < TURN_BYTES; frame = lane.first) {
      if (frame.bytes > WHOLE_FRAME_BYTES && !isReply(frame.kind)) {
        if (!this.sendFragment(frame)) return moved;
        if (frame.sent === frame.bytes) lane.shift();
        return true;
      }
      lane.shift();
      moved = true;
      taken += frame.bytes;
      if (frame.bytes > WHOLE_FRAME_BYTES) {
        this.replies.push(frame);
      } else {
        frame.account.bytes -= frame.bytes;
        this.write(frame.kind, frame.head, frame.tail);
      }
    }
    return moved;
  }

  /**
   * Writes one fragment of the first eligible large reply, and then rotates that reply behind the other
   * active ones.
   */
  private writeReplyFragment(): boolean {
    const active = Math.min(MAX_REPLY_TRANSFERS, this.replies.length);
    let mayBegin = true;
    for (let index = 0; index < active; index += 1) {
      const frame = this.replies[index] as QueuedFrame;
      if (frame.transfer === 0) {
        // If a reply is too large to start yet, don't start later ones either, or it could starve.
        mayBegin &&= this.mayBegin(frame);
        if (!mayBegin) continue;
      }
      if (!this.sendFragment(frame)) return false;
      this.replies.splice(index, 1);
      if (frame.sent < frame.bytes) this.replies.splice(active - 1, 0, frame);
      return true;
    }
    return false;
  }

  /**
   * True if a large reply can start within the memory budget. The receiver allocates the reply's full size
   * when the first fragment arrives.
   */
  private mayBegin({ bytes }: QueuedFrame): boolean {
    return this.replyTransfers === 0 || this.replyTransferBytes + bytes <= REPLY_BUDGET_BYTES;
  }

  private sendFragment(frame: QueuedFrame): boolean {
    if (this.unacknowledged >= FRAGMENT_WINDOW) return false;
    const first = frame.sent === 0;
    if (first) this.begin(frame);
    const header = Buffer.allocUnsafe(first ? 9 : 4);
    header.writeUInt32LE(frame.transfer, 0);
    if (first) {
      header[4] = frame.kind;
      header.writeUInt32LE(frame.bytes, 5);
    }
    const end = Math.min(frame.sent + FRAGMENT_BYTES, frame.bytes);
    const kind = first ? UnitKind.FirstFragment : UnitKind.NextFragment;
    this.units.append(kind, header, ...slices(frame, frame.sent, end));
    this.unacknowledged += 1;
    frame.account.bytes -= end - frame.sent;
    frame.sent = end;
    if (end === frame.bytes && isReply(frame.kind)) {
      this.replyTransfers -= 1;
      this.replyTransferBytes -= frame.bytes;
    }
    return true;
  }

  private begin(frame: QueuedFrame): void {
    frame.transfer = this.nextTransfer;
    this.nextTransfer = (this.nextTransfer % 0xffff_ffff) + 1;
    if (!isReply(frame.kind)) return;
    this.replyTransfers += 1;
    this.replyTransferBytes += frame.bytes;
  }

  private laneFor(name: LaneName): Lane | undefined {
    return name === 'urgent' ? undefined : this.lanes[name];
  }

  private write(kind: number, head: Uint8Array, tail: Uint8Array | undefined): void {
    if (tail === undefined) this.units.append(kind, head);
    else {
      this.units.append(kind, head, tail);
      this.units.releaseWhenWritten(tail);
    }
  }
}

/** Returns views covering bytes `[start, end)` of a frame's head followed by its tail. */
function slices({ head, tail }: QueuedFrame, start: number, end: number): Uint8Array[] {
  const cut = head.length;
  if (tail === undefined || end <= cut) return [head.subarray(start, end)];
  if (start >= cut) return [tail.subarray(start - cut, end - cut)];
  return [head.subarray(start, cut), tail.subarray(0, end - cut)];
}
