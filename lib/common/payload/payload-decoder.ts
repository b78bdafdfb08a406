import { Buffer } from 'node:buffer';
import { UnserializableError } from '../errors/index.js';
import type { RefFactory } from './payload.interface.js';
import { rebuildError } from './payload-error.js';
import { MAX_DEPTH, PayloadTag, PROTO } from './payload-tag.js';
import { arrayBufferFrom, typedArrayFrom } from './payload-typed-array.js';
import { savedRefs } from './saved-refs.js';
import type { StringCache } from './string-cache.js';

/** The longest string that is built in a JavaScript loop. For longer strings, a native call is faster. */
const MAX_LOOPED_CHARS = 16;
/**
 * The longest string that is sliced from the already decoded input (`window`), which is faster than a loop.
 * V8 copies such short substrings, whereas a longer one would keep all of `window` in memory.
 */
const MAX_CUT_CHARS = 12;
/** The number of input bytes to decode at once, so that short strings can be sliced from the result. */
const WINDOW_BYTES = 1024;

/** The largest Buffer that is always copied out of the input, because copying it is cheap. */
const MAX_COPIED_BYTES = 16 * 1024;

/**
 * Decodes a payload from untrusted bytes. It checks every length before allocating, limits nesting, and
 * creates only the types in `PayloadTag`. The result shares no memory with the input unless `isExclusive` is
 * set.
 */
export class PayloadDecoder {
  private at = 0;
  private readonly end: number;
  private readonly bytes: Buffer;
  /** The input from `windowAt` onward, decoded as Latin-1. */
  private window = '';
  private windowAt = 0;

  constructor(
    bytes: Uint8Array,
    private readonly refs: RefFactory,
    private readonly strings: StringCache,
    /** True if the decoder owns the input, meaning that no other code reads or reuses it. */
    private readonly isExclusive = false,
    private readonly isState = false,
  ) {
    this.bytes = Buffer.isBuffer(bytes)
      ? bytes
      : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.end = bytes.length;
  }

  /** @throws UnserializableError */
  decode(): unknown {
    const value = this.value(0);
    if (this.at !== this.end) throw malformed('has trailing bytes');
    return value;
  }

  private value(depth: number): unknown {
    if (this.at >= this.end) throw malformed('is truncated');
    const tag = this.bytes[this.at++] as number;
    if (tag < PayloadTag.ShortString) return tag;
    if (tag < PayloadTag.ShortObject) return this.text(tag & 0x1f);
    if (tag < PayloadTag.ShortArray) return this.fields(tag & 0x0f, depth);
    if (tag < PayloadTag.Null) return this.array(tag & 0x0f, depth);
    switch (tag) {
      case PayloadTag.Null:
        return null;
      case PayloadTag.Undefined:
        return undefined;
      case PayloadTag.False:
        return false;
      case PayloadTag.True:
        return true;
      case PayloadTag.Int8:
        return this.bytes.readInt8(this.skip(1));
      case PayloadTag.Int16:
        return this.bytes.readInt16LE(this.skip(2));
      case PayloadTag.Int32:
        return this.bytes.readInt32LE(this.skip(4));
      case PayloadTag.Float64:
        return this.bytes.readDoubleLE(this.skip(8));
      case PayloadTag.String:
        return this.text(this.uint());
      case PayloadTag.String16:
        return this.text16();
      case PayloadTag.Object:
        return this.fields(this.uint(), depth);
      case PayloadTag.Array:
        return this.array(this.uint(), depth);
      case PayloadTag.BigInt64:
        return this.bytes.readBigInt64LE(this.skip(8));
      default:
        return this.otherValue(tag, depth);
    }
  }

  private otherValue(tag: number, depth: number): unknown {
    switch (tag) {
      case PayloadTag.Date:
        return new Date(this.bytes.readDoubleLE(this.skip(8)));
      case PayloadTag.Map:
        return this.map(depth);
      case PayloadTag.Set:
        return this.set(depth);
      case PayloadTag.Buffer:
        return this.buffer();
      case PayloadTag.ArrayBuffer:
        return arrayBufferFrom(this.blob());
      case PayloadTag.TypedArray:
        return this.typedArray();
      case PayloadTag.BigPositive:
        return this.bigint();
      case PayloadTag.BigNegative:
        return -this.bigint();
      case PayloadTag.Error:
        return this.error(depth);
      case PayloadTag.Ref:
        return this.refs.make(this.string(), this.string());
      default:
        throw malformed(`has an unknown type tag (${tag})`);
    }
  }

  private buffer(): Buffer {
    const blob = this.blob();
    // Copy small slices, so that they don't retain a large input buffer.
    const isMost = blob.length > MAX_COPIED_BYTES && blob.length * 2 > this.bytes.buffer.byteLength;
    return this.isExclusive && isMost ? blob : Buffer.from(blob);
  }

  private fields(count: number, depth: number): Record<string, unknown> {
    this.checkContainer(depth, count * 2);
    const made: Record<string, unknown> = {};
    for (let index = 0; index < count; index += 1) {
      const key = this.string();
      if (key === PROTO) throw malformed(`has the forbidden key "${key}"`);
      made[key] = this.value(depth + 1);
    }
    return made;
  }

  private array(count: number, depth: number): unknown[] {
    this.checkContainer(depth, count);
    const made: unknown[] = [];
    /** The previous object's keys, cached for `SameFields` items. */
    let keys: readonly string[] | undefined;
    for (let index = 0; index < count; index += 1) {
      if (this.bytes[this.at] === PayloadTag.SameFields) {
        keys ??= keysOf(made[index - 1]);
        this.at += 1;
        made.push(this.objectWithKeys(keys, depth + 1));
      } else {
        keys = undefined;
        made.push(this.value(depth + 1));
      }
    }
    return made;
  }

  private objectWithKeys(keys: readonly string[], depth: number): Record<string, unknown> {
    this.checkContainer(depth, keys.length);
    const made: Record<string, unknown> = {};
    for (const key of keys) made[key] = this.value(depth + 1);
    return made;
  }

  private map(depth: number): Map<unknown, unknown> {
    const count = this.uint();
    this.checkContainer(depth, count * 2);
    const made = new Map<unknown, unknown>();
    for (let index = 0; index < count; index += 1) {
      const key = this.key(depth + 1);
      made.set(key, this.value(depth + 1));
    }
    return made;
  }

  private set(depth: number): Set<unknown> {
    const count = this.uint();
    this.checkContainer(depth, count);
    const made = new Set<unknown>();
    for (let index = 0; index < count; index += 1) made.add(this.key(depth + 1));
    return made;
  }

  private key(depth: number): unknown {
    const isRef = this.bytes[this.at] === PayloadTag.Ref;
    const key = this.value(depth);
    if (isRef && this.isState) savedRefs.add(key as object);
    return key;
  }

  private error(depth: number): Error {
    const name = this.string();
    const message = this.string();
    const count = this.uint();
    this.checkContainer(depth, count * 2);
    const fields: Array<readonly [string, unknown]> = [];
    for (let index = 0; index < count; index += 1) {
      const key = this.string();
      if (key === PROTO) throw malformed(`has the forbidden key "${key}"`);
      fields.push([key, this.value(depth + 1)]);
    }
    return rebuildError(name, message, fields);
  }

  private typedArray(): ArrayBufferView {
    const kind = this.bytes[this.skip(1)] as number;
    const made = typedArrayFrom(kind, this.blob());
    if (made === undefined) throw malformed('has an invalid typed array');
    return made;
  }

  private bigint(): bigint {
    const blob = this.blob();
    if (blob.length === 0) throw malformed('has an empty bigint');
    return BigInt(`0x${blob.toString('hex')}`);
  }

  /** Reads a tagged value that must be a string. These are mostly field names, so they're cached. */
  private string(): string {
    const tag = this.bytes[this.skip(1)] as number;
    if (tag >= PayloadTag.ShortString && tag < PayloadTag.ShortObject) {
      const start = this.skip(tag & 0x1f);
      return this.strings.read(this.bytes, start, this.at) ?? this.bytes.toString('utf8', start, this.at);
    }
    if (tag === PayloadTag.String) return this.text(this.uint());
    if (tag === PayloadTag.String16) return this.text16();
    throw malformed('has a non-string value where a string is required');
  }

  private text(length: number): string {
    const start = this.skip(length);
    if (length <= MAX_CUT_CHARS && this.end >= WINDOW_BYTES) return this.cutFromWindow(start);
    if (length <= MAX_LOOPED_CHARS) {
      let made = '';
      for (let index = start; index < this.at; index += 1) {
        const byte = this.bytes[index] as number;
        if (byte > 0x7f) return this.bytes.toString('utf8', start, this.at);
        made += String.fromCharCode(byte);
      }
      return made;
    }
    return this.bytes.toString('utf8', start, this.at);
  }

  /** Returns the string between `start` and the current position, sliced from the window if it's ASCII. */
  private cutFromWindow(start: number): string {
    const { bytes, at } = this;
    for (let index = start; index < at; index += 1)
      if ((bytes[index] as number) > 0x7f) return bytes.toString('utf8', start, at);
    if (at > this.windowAt + this.window.length) {
      this.windowAt = start;
      this.window = bytes.toString('latin1', start, start + WINDOW_BYTES);
    }
    return this.window.substring(start - this.windowAt, at - this.windowAt);
  }

  private text16(): string {
    const blob = this.blob();
    if (blob.length % 2 !== 0) throw malformed('has a UTF-16 string with an odd number of bytes');
    return blob.toString('utf16le');
  }

  private blob(): Buffer {
    const length = this.uint();
    const start = this.skip(length);
    return this.bytes.subarray(start, this.at);
  }

  private uint(): number {
    let value = 0;
    let scale = 1;
    for (;;) {
      const byte = this.bytes[this.skip(1)] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) break;
      scale *= 128;
      if (scale > 2 ** 49) throw malformed('has a varint that is too long');
    }
    if (value > Number.MAX_SAFE_INTEGER) throw malformed('has a varint that is too large');
    return value;
  }

  /** Advances by `count` bytes and returns the previous position. */
  private skip(count: number): number {
    const start = this.at;
    if (count > this.end - start) throw malformed('is truncated');
    this.at = start + count;
    return start;
  }

  private checkContainer(depth: number, atLeast: number): void {
    if (depth >= MAX_DEPTH) throw malformed(`is nested more than ${MAX_DEPTH} levels deep`);
    if (atLeast > this.end - this.at) throw malformed('is truncated');
  }
}

/**
 * Returns the keys of the array item that precedes a `SameFields` item. Throws if it isn't a plain object.
 */
function keysOf(previous: unknown): string[] {
  if (
    typeof previous === 'object' &&
    previous !== null &&
    Object.getPrototypeOf(previous) === Object.prototype
  )
    return Object.keys(previous);
  throw malformed('reuses the keys of a previous item that is not an object');
}

function malformed(reason: string): UnserializableError {
  return new UnserializableError('payload', reason);
}
