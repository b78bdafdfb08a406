import { type StateBytes, MAX_STRING_BYTES } from './state-bytes.js';
import { Buffer } from 'node:buffer';
import { PayloadTooLargeError } from '../errors/index.js';
import type { PayloadRules, RefFactory } from './payload.interface.js';
import { bodyPool } from './body-pool.js';
import { ByteWriter } from './byte-writer.js';
import { errorContentOf } from './payload-error.js';
import { PayloadProblem } from './payload-problem.js';
import { kindOf, losesItsClass } from './payload-kind.js';
import { minPayloadBytes } from './payload-meter.js';
import { MAX_DEPTH, PayloadTag, PROTO } from './payload-tag.js';
import { bytesOf, typedArrayKind } from './payload-typed-array.js';
import { hasToJson, type InstanceForms } from './instance-forms.js';
import { isPlainObject } from '../collections/type-guards.js';

/** The longest string whose length fits in its tag. */
const SHORT_STRING = 31;
const SHORT_COUNT = 15;

/** The size that triggers an estimate of the value's total size. The estimate costs as much as encoding a megabyte. */
const MEASURE_FROM_BYTES = 4 * 1024 * 1024;
/** The sizes of a buffer that is kept for the next large value, because one copy costs less than growing a new buffer. */
const SPARE_BYTES = { min: 128 * 1024, max: 4 * 1024 * 1024 } as const;

class BodyWriter extends ByteWriter {
  private spare: Buffer | undefined;

  override take(): Buffer {
    const capacity = this.bytes.length;
    if (capacity < SPARE_BYTES.min || capacity > SPARE_BYTES.max) return super.take();
    const taken = this.copy();
    this.spare = this.detach();
    return taken;
  }

  protected override allocate(bytes: number): Buffer {
    if (bytes >= SPARE_BYTES.min && this.spare && bytes <= this.spare.length) return this.spare;
    return bodyPool.allocate(bytes);
  }
}

/**
 * Encodes a value in a single pass, without tracking paths or cycles. An unsupported value throws
 * `PayloadProblem`, and so does a cycle when it hits the depth limit. Only then does a slower second pass
 * find the offending path.
 */
export class PayloadEncoder {
  private readonly out = new BodyWriter();
  private rules!: PayloadRules;
  private root: unknown;
  /** The size in bytes that triggers the next `limitReached` check. */
  private checkAboveBytes = 0;

  constructor(
    private readonly refs: RefFactory,
    private readonly forms: InstanceForms,
  ) {}

  /** @throws PayloadProblem, PayloadTooLargeError, or any error thrown by one of the value's getters */
  encode(value: unknown, rules: PayloadRules): Uint8Array {
    this.write(value, rules);
    return this.out.take();
  }

  /** Like `encode`, but returns a compact form for long-term storage in memory. */
  encodeState(value: unknown, rules: PayloadRules): StateBytes {
    this.write(value, rules);
    const { bytes, length } = this.out;
    return length > MAX_STRING_BYTES ? this.out.take() : bytes.toString('latin1', 0, length);
  }

  private write(value: unknown, rules: PayloadRules): void {
    this.rules = rules;
    this.root = value;
    this.checkAboveBytes = Math.min(rules.maxBytes, MEASURE_FROM_BYTES);
    this.out.reset();
    this.value(value, 0);
    if (this.out.length > rules.maxBytes) this.limitReached(this.out.length);
  }

  /** Drops the reference to the last value, so that a cached encoder doesn't retain it. */
  forgetValue(): void {
    this.root = undefined;
  }

  private value(value: unknown, depth: number): void {
    switch (typeof value) {
      case 'string':
        return this.string(value);
      case 'number':
        return this.number(value);
      case 'boolean':
        return this.out.u8(value ? PayloadTag.True : PayloadTag.False);
      case 'undefined':
        return this.out.u8(PayloadTag.Undefined);
      case 'object':
        return value === null ? this.out.u8(PayloadTag.Null) : this.object(value, depth);
      case 'bigint':
        return this.bigint(value);
      default:
        throw new PayloadProblem();
    }
  }

  private string(value: string): void {
    const { out } = this;
    const { length } = value;
    if (length <= SHORT_STRING) {
      out.reserve(1 + SHORT_STRING);
      if (out.writeAscii(value, out.length + 1)) {
        out.bytes[out.length] = PayloadTag.ShortString | length;
        out.length += 1 + length;
        return;
      }
    } else {
      this.checkSize(length);
    }
    if (isWellFormed(value)) {
      out.u8(PayloadTag.String);
      out.string(value);
    } else {
      out.u8(PayloadTag.String16);
      out.blob(Buffer.from(value, 'utf16le'));
    }
  }

  private number(value: number): void {
    const { out } = this;
    const int = value | 0;
    if (int !== value || (int === 0 && 1 / value < 0)) {
      out.u8(PayloadTag.Float64);
      out.f64(value);
    } else if (int >= 0 && int < 0x80) {
      out.u8(int);
    } else if (int >= -0x80 && int < 0x80) {
      out.reserve(2);
      out.bytes[out.length++] = PayloadTag.Int8;
      out.bytes[out.length++] = int;
    } else if (int >= -0x8000 && int < 0x8000) {
      out.reserve(3);
      out.bytes[out.length++] = PayloadTag.Int16;
      out.bytes[out.length++] = int;
      out.bytes[out.length++] = int >> 8;
    } else {
      out.u8(PayloadTag.Int32);
      out.u32(int);
    }
  }

  private bigint(value: bigint): void {
    const { out } = this;
    if (BigInt.asIntN(64, value) === value) {
      out.u8(PayloadTag.BigInt64);
      out.reserve(8);
      out.length = out.bytes.writeBigInt64LE(value, out.length);
      return;
    }
    const hex = (value < 0n ? -value : value).toString(16);
    this.checkSize(hex.length / 2);
    out.u8(value < 0n ? PayloadTag.BigNegative : PayloadTag.BigPositive);
    out.blob(Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex'));
  }

  private object(value: object, depth: number): void {
    if (depth >= MAX_DEPTH) throw new PayloadProblem();
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Object.prototype && !(this.rules.instances === 'public' && hasToJson(value)))
      this.fields(value, depth + 1);
    else if (prototype === Array.prototype && Array.isArray(value)) this.array(value, depth + 1);
    else this.otherObject(value, depth + 1);
  }

  private fields(value: object, depth: number, keys: readonly string[] = Object.keys(value)): void {
    if (this.out.length > this.checkAboveBytes) this.limitReached(this.out.length);
    this.count(keys.length, PayloadTag.ShortObject, PayloadTag.Object);
    for (const key of keys) {
      if (key === PROTO) throw new PayloadProblem();
      this.string(key);
      this.value((value as Record<string, unknown>)[key], depth);
    }
  }

  private array(value: readonly unknown[], depth: number): void {
    this.checkSize(value.length);
    this.count(value.length, PayloadTag.ShortArray, PayloadTag.Array);
    let keys: readonly string[] | undefined;
    for (let index = 0; index < value.length; index += 1) {
      const item = value[index];
      if (isPlainObject(item) && !(this.rules.instances === 'public' && hasToJson(item))) {
        keys = this.arrayObject(item, keys, depth);
      } else {
        keys = undefined;
        this.value(item, depth);
      }
    }
  }

  /** Writes an object in an array, omitting its keys if they match the previous item's keys in `before`. */
  private arrayObject(
    value: object,
    before: readonly string[] | undefined,
    depth: number,
  ): readonly string[] {
    if (depth >= MAX_DEPTH) throw new PayloadProblem();
    const keys = Object.keys(value);
    if (before === undefined || !haveSameKeys(keys, before)) {
      this.fields(value, depth + 1, keys);
      return keys;
    }
    if (this.out.length > this.checkAboveBytes) this.limitReached(this.out.length);
    this.out.u8(PayloadTag.SameFields);
    for (const key of before) this.value((value as Record<string, unknown>)[key], depth + 1);
    return before;
  }

  private otherObject(value: object, depth: number): void {
    const { out } = this;
    const kind = kindOf(value, this.refs);
    if (this.rules.instances === 'refuse' && losesItsClass(value, kind)) throw new PayloadProblem();
    const form = this.forms.formOf(value, kind, this.rules.instances);
    if (form !== value) return isPlainObject(form) ? this.fields(form, depth) : this.value(form, depth);
    switch (kind) {
      case 'plain':
      case 'instance':
        return this.fields(value, depth);
      case 'array':
        return this.array(value as readonly unknown[], depth);
      case 'date':
        out.u8(PayloadTag.Date);
        return out.f64(Date.prototype.getTime.call(value));
      case 'map':
        return this.map(value as ReadonlyMap<unknown, unknown>, depth);
      case 'set':
        return this.set(value as ReadonlySet<unknown>, depth);
      case 'buffer':
        return this.bytes(PayloadTag.Buffer, value as Buffer);
      case 'array-buffer':
        return this.bytes(PayloadTag.ArrayBuffer, new Uint8Array(value as ArrayBuffer));
      case 'typed-array':
        return this.typedArray(value as ArrayBufferView);
      case 'error':
        return this.error(value as Error, depth);
      case 'ref':
        return this.ref(value);
      case 'refused':
        throw new PayloadProblem();
    }
  }

  private map(value: ReadonlyMap<unknown, unknown>, depth: number): void {
    this.checkSize(value.size * 2);
    this.out.u8(PayloadTag.Map);
    this.out.uint(value.size);
    for (const [key, item] of value) {
      this.value(key, depth);
      this.value(item, depth);
    }
  }

  private set(value: ReadonlySet<unknown>, depth: number): void {
    this.checkSize(value.size);
    this.out.u8(PayloadTag.Set);
    this.out.uint(value.size);
    for (const item of value) this.value(item, depth);
  }

  private bytes(tag: number, value: Uint8Array): void {
    this.checkSize(value.length);
    this.out.u8(tag);
    this.out.blob(value);
  }

  private typedArray(value: ArrayBufferView): void {
    const kind = typedArrayKind(value);
    if (kind < 0) throw new PayloadProblem();
    this.checkSize(value.byteLength);
    this.out.u8(PayloadTag.TypedArray);
    this.out.u8(kind);
    this.out.blob(bytesOf(value));
  }

  private error(value: Error, depth: number): void {
    const { name, message, fields } = errorContentOf(value);
    this.out.u8(PayloadTag.Error);
    this.string(name);
    this.string(message);
    this.out.uint(fields.length);
    for (const [key, field] of fields) {
      this.string(key);
      this.value(field, depth);
    }
  }

  private ref(value: object): void {
    const ref = this.refs.describe(value);
    if (ref === undefined) throw new PayloadProblem();
    this.out.u8(PayloadTag.Ref);
    this.string(ref.name);
    this.string(ref.type);
  }

  private count(count: number, short: number, long: number): void {
    if (count <= SHORT_COUNT) return this.out.u8(short | count);
    this.out.u8(long);
    this.out.uint(count);
  }

  /**
   * Checks the size limit before writing `more` bytes, to avoid allocating for a value that will be rejected.
   */
  private checkSize(more: number): void {
    const bytes = this.out.length + more;
    if (bytes > this.checkAboveBytes) this.limitReached(bytes);
  }

  /**
   * Throws if the value is too large. Estimates its total size first, so that heavily shared structures fail
   * early.
   */
  private limitReached(bytes: number): void {
    const { root, maxBytes } = this.rules;
    if (bytes > maxBytes) throw new PayloadTooLargeError(root, bytes, maxBytes);
    this.checkAboveBytes = maxBytes;
    // The estimate would include hidden fields.
    if (this.rules.instances === 'public') return;
    const least = minPayloadBytes(this.root, this.refs);
    if (least > maxBytes) throw new PayloadTooLargeError(root, least, maxBytes);
  }
}

function haveSameKeys(keys: readonly string[], before: readonly string[]): boolean {
  if (keys.length !== before.length) return false;
  for (let index = 0; index < keys.length; index += 1) if (keys[index] !== before[index]) return false;
  return true;
}

function isWellFormed(value: string): boolean {
  // Every supported Node.js version has this method, but the ES2023 typings don't.
  return (value as unknown as { isWellFormed(): boolean }).isWellFormed();
}
