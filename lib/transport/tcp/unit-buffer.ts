import { Buffer } from 'node:buffer';
import { bodyPool } from '../../common/payload/body-pool.js';
import { FrameWriter } from '../../protocol/codec/frame-writer.js';
import type { BatchSealer } from './batch-cipher.js';
import { BATCH_BYTES, BATCH_HEADER_BYTES, UNIT_HEADER_BYTES } from './wire.js';

/** The largest chunk that is kept for reuse. One tick's writes rarely exceed it. */
const MAX_CHUNK_BYTES = 64 * 1024;
/** The size of the new chunk that replaces an oversized one. */
const FIRST_CHUNK_BYTES = 4096;
/**
 * The largest part of a unit that is copied into the shared chunk. Up to this size, copying is cheaper than
 * passing another buffer to the system call.
 */
export const COPIED_BYTES = 16 * 1024;

/** The pooled bodies returned by one `drain` call, along with the value of `drainedBytes` after it. */
interface DrainedBodies {
  readonly bodies: readonly Uint8Array[];
  readonly end: number;
}

/**
 * Collects one tick's writes for a link. Small units are copied into a shared chunk, and large parts are kept
 * as separate buffers.
 */
export class UnitBuffer extends FrameWriter {
  /** The number of bytes collected since the last `drain`. */
  gathered = 0;
  private pieces: Uint8Array[] = [];
  /**
   * The pooled bodies in `pieces`. `drain` moves them to `drained`, where they stay until the operating
   * system has accepted them.
   */
  private bodies: Uint8Array[] = [];
  private readonly drained: DrainedBodies[] = [];
  /** The total number of bytes that `drain` has returned. */
  private drainedBytes = 0;
  /** The chunk offset of the first byte not yet in `pieces`. `unitStart` is the offset of the open unit. */
  private pieceStart = 0;
  private unitStart = 0;
  /**
   * The space to reserve for a batch header before the next unit, or 0 if that unit doesn't start a batch.
   */
  private batchHeaderRoom: number;
  /** The total size of the units in the current batch. */
  private batchBytes = 0;
  private firstBatchPiece = 0;

  /**
   * @param protocol the link's protocol version
   * @param sealer seals each write. Only used if the link has a secret and isn't using TLS 1.3.
   */
  constructor(
    protocol: number,
    private readonly sealer?: BatchSealer,
  ) {
    super(protocol);
    this.batchHeaderRoom = sealer ? BATCH_HEADER_BYTES : 0;
  }

  /** Appends a unit whose body is the concatenation of `parts`. Parts larger than 16 KiB aren't copied. */
  append(kind: number, ...parts: readonly Uint8Array[]): void {
    let length = 0;
    for (const part of parts) length += part.length;
    this.open();
    this.header(kind, length);
    for (const part of parts) this.add(part);
    this.unitEnded();
  }

  /** Starts a new unit, discarding any unit that is still open. Subsequent writes form its body. */
  open(): void {
    this.length = this.unitStart;
    const bytes = this.batchHeaderRoom + UNIT_HEADER_BYTES;
    this.reserve(bytes);
    this.length += bytes;
  }

  /**
   * Registers an uncopied body, to be returned to the pool once the operating system has accepted its bytes.
   */
  releaseWhenWritten(body: Uint8Array): void {
    this.bodies.push(body);
  }

  /** The size of the open unit's body so far. */
  get opened(): number {
    return this.length - this.unitStart - this.batchHeaderRoom - UNIT_HEADER_BYTES;
  }

  /** Finishes the open unit, appending `tail` to its body. */
  close(kind: number, tail: Uint8Array | undefined): void {
    const length = this.opened + (tail === undefined ? 0 : tail.length);
    this.header(kind, length);
    if (tail !== undefined) this.add(tail);
    this.unitEnded();
  }

  /** Removes the open unit and returns its body in a buffer that the caller owns. */
  takeOpened(): Buffer {
    const { bytes, unitStart, length } = this;
    const body = bytes.subarray(unitStart + this.batchHeaderRoom + UNIT_HEADER_BYTES, length);
    this.length = unitStart;
    if (bytes.length <= MAX_CHUNK_BYTES || body.length * 2 < bytes.length) return Buffer.from(body);
    // The body fills most of an oversized chunk, so avoid a copy by giving the chunk away and allocating a
    // small one.
    this.cutPiece();
    this.bytes = Buffer.allocUnsafeSlow(FIRST_CHUNK_BYTES);
    this.length = this.unitStart = this.pieceStart = 0;
    return body;
  }

  /** Returns all collected bytes in order. Their memory isn't reused until `written` is called. */
  drain(): readonly Uint8Array[] {
    this.endBatch();
    this.cutPiece();
    const { pieces, bodies } = this;
    this.pieces = [];
    this.firstBatchPiece = 0;
    this.drainedBytes += this.gathered;
    this.gathered = 0;
    if (bodies.length > 0) {
      this.drained.push({ bodies, end: this.drainedBytes });
      this.bodies = [];
    }
    return pieces;
  }

  /**
   * Releases memory after a write. If `backlog` is 0, the chunk is reused from the start.
   *
   * @param backlog the number of drained bytes that the operating system hasn't accepted yet
   */
  written(backlog = 0): void {
    const { drained } = this;
    for (let first = drained[0]; first && first.end <= this.drainedBytes - backlog; first = drained[0]) {
      for (const body of first.bodies) bodyPool.release(body);
      drained.shift();
    }
    if (backlog > 0 || this.gathered > 0) return;
    this.length = this.unitStart = this.pieceStart = 0;
    if (this.bytes.length > MAX_CHUNK_BYTES) this.bytes = Buffer.allocUnsafeSlow(FIRST_CHUNK_BYTES);
  }

  /** Allocates a new chunk and moves only the open unit into it. Finished units stay in the old chunk. */
  protected override grow(count: number): void {
    const { bytes, unitStart, length } = this;
    this.cutPiece();
    const open = length - unitStart;
    // At least double the capacity, because a large unit may be written in many small steps, and each growth
    // copies it.
    const capacity = Math.max(Math.min(MAX_CHUNK_BYTES, bytes.length * 2), open * 2);
    this.bytes = Buffer.allocUnsafeSlow(Math.max(capacity, open + count));
    this.bytes.set(bytes.subarray(unitStart, length));
    this.length = open;
    this.unitStart = this.pieceStart = 0;
  }

  private header(kind: number, length: number): void {
    const { bytes, batchHeaderRoom } = this;
    const at = this.unitStart + batchHeaderRoom;
    bytes.writeUInt32LE(1 + length, at);
    bytes[at + 4] = kind;
    this.gathered += batchHeaderRoom + UNIT_HEADER_BYTES + length;
    if (this.sealer) this.batchBytes += UNIT_HEADER_BYTES + length;
    this.batchHeaderRoom = 0;
  }

  private unitEnded(): void {
    this.unitStart = this.length;
    if (this.batchBytes >= BATCH_BYTES) this.endBatch();
  }

  /** Closes the current batch. */
  private endBatch(): void {
    if (!this.sealer || this.batchBytes === 0) return;
    this.cutPiece();
    this.sealer.seal(this.pieces, this.firstBatchPiece);
    this.firstBatchPiece = this.pieces.length;
    this.batchBytes = 0;
    this.batchHeaderRoom = BATCH_HEADER_BYTES;
  }

  private add(part: Uint8Array): void {
    if (part.length <= COPIED_BYTES) return this.raw(part);
    this.unitStart = this.length;
    this.cutPiece();
    this.pieces.push(part);
  }

  private cutPiece(): void {
    if (this.unitStart > this.pieceStart)
      this.pieces.push(this.bytes.subarray(this.pieceStart, this.unitStart));
    this.pieceStart = this.unitStart;
  }
}
