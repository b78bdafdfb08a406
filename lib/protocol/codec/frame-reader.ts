import { Buffer } from 'node:buffer';
import { MalformedFrameError } from '../malformed-frame.error.js';
import type { StringCache } from '../../common/payload/string-cache.js';

/**
 * The maximum string size. Names, patterns, and IDs stay under 1 KiB, but error messages can be much longer.
 */
const MAX_TEXT_BYTES = 1024 * 1024;

const NOTHING = Buffer.alloc(0);

/** Reads a frame's fields in sequence. Each method takes the field's name for use in error messages. */
export class FrameReader {
  private bytes: Buffer = NOTHING;
  private frame = '';
  private at = 0;
  private end = 0;
  /** The enclosing field's name, such as `rows`, which prefixes field names in error messages. */
  parentField = '';

  constructor(
    private readonly strings: StringCache,
    /** The protocol version that the frames were encoded with. */
    readonly protocol: number,
  ) {}

  get left(): number {
    return this.end - this.at;
  }

  /** Starts reading the frame in `bytes[start, end)`. */
  start(frame: string, bytes: Buffer, start: number, end: number): void {
    this.frame = frame;
    this.bytes = bytes;
    this.at = start;
    this.end = end;
    this.parentField = '';
  }

  fail(field: string, reason: string): never {
    throw new MalformedFrameError(
      this.frame,
      this.parentField === '' ? field : `${this.parentField}.${field}`,
      reason,
    );
  }

  u8(field: string): number {
    return this.at < this.end ? (this.bytes[this.at++] as number) : this.fail(field, 'is truncated');
  }

  f64(field: string): number {
    return this.bytes.readDoubleLE(this.skip(8, field));
  }

  bool(field: string): boolean {
    const byte = this.u8(field);
    return byte === 0 ? false : byte === 1 ? true : this.fail(field, 'is not a boolean');
  }

  uint(field: string): number {
    let value = 0;
    let scale = 1;
    for (;;) {
      const byte = this.u8(field);
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) break;
      scale *= 128;
      if (scale > 2 ** 49) this.fail(field, 'has too many digits');
    }
    return value <= Number.MAX_SAFE_INTEGER ? value : this.fail(field, 'is too large');
  }

  /**
   * Reads a list's length, and rejects a length greater than the number of remaining bytes. Every item takes
   * at least one byte, so such a length is bogus and could cause a large allocation.
   */
  count(field: string): number {
    const count = this.uint(field);
    return count <= this.left
      ? count
      : this.fail(field, `declares ${count} items, but only ${this.left} bytes remain`);
  }

  string(field: string): string {
    const length = this.uint(field);
    if (length > MAX_TEXT_BYTES) this.fail(field, `is too long (${length} bytes)`);
    const start = this.skip(length, field);
    return this.strings.read(this.bytes, start, this.at) ?? this.bytes.toString('utf8', start, this.at);
  }

  /** Reads length-prefixed bytes and returns a view of them. */
  blob(field: string): Buffer {
    return this.view(this.uint(field), field);
  }

  /** Returns a view of the next `count` bytes. */
  view(count: number, field: string): Buffer {
    const start = this.skip(count, field);
    return this.bytes.subarray(start, this.at);
  }

  /** Reads the next `count` bytes as a Latin-1 string. */
  latin1(count: number, field: string): string {
    const start = this.skip(count, field);
    return this.bytes.toString('latin1', start, this.at);
  }

  /** Skips the next bytes and returns true if they equal `expected`. */
  skipIf(expected: Uint8Array): boolean {
    const { bytes, at } = this;
    if (expected.length > this.left) return false;
    for (let index = 0; index < expected.length; index++)
      if (bytes[at + index] !== expected[index]) return false;
    this.at += expected.length;
    return true;
  }

  /** Returns a copy of the last `count` bytes that were read. */
  copyOfLast(count: number): Uint8Array {
    return new Uint8Array(this.bytes.subarray(this.at - count, this.at));
  }

  /** Returns a view of all remaining bytes. */
  remainder(): Buffer {
    const start = this.at;
    this.at = this.end;
    return this.bytes.subarray(start, this.end);
  }

  /** Checks that no bytes are left. */
  finish(): void {
    if (this.left > 0) this.fail('end', `${this.left} trailing bytes`);
    this.bytes = NOTHING;
  }

  private skip(count: number, field: string): number {
    const start = this.at;
    if (count > this.end - start) this.fail(field, 'is truncated');
    this.at = start + count;
    return start;
  }
}
