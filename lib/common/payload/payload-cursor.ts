// Moves through an encoded value without decoding it, for code that only splits or transcribes it.
import { Buffer } from 'node:buffer';
import { ByteCursor } from './byte-cursor.js';
import { MAX_DEPTH, PayloadTag } from './payload-tag.js';

/** Its methods throw `RangeError` if the bytes are malformed. They check only the structure, which is less than decoding does. */
export class PayloadCursor extends ByteCursor<Buffer> {
  constructor(bytes: Uint8Array) {
    super(Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  }

  tag(): number {
    return this.bytes[this.skip(1)]!;
  }

  /** Returns the number of fields if `tag` starts an object, and otherwise -1. */
  fieldCount(tag: number): number {
    return (tag & 0xf0) === PayloadTag.ShortObject
      ? tag & 0x0f
      : tag === PayloadTag.Object
        ? this.varint()
        : -1;
  }

  /** Returns the number of items if `tag` starts an array, and otherwise -1. */
  itemCount(tag: number): number {
    return (tag & 0xf0) === PayloadTag.ShortArray
      ? tag & 0x0f
      : tag === PayloadTag.Array
        ? this.varint()
        : -1;
  }

  /** Returns the number of bytes if `tag` starts a UTF-8 string, and otherwise -1. */
  stringLength(tag: number): number {
    return (tag & 0xe0) === PayloadTag.ShortString
      ? tag & 0x1f
      : tag === PayloadTag.String
        ? this.varint()
        : -1;
  }

  assertDone(): void {
    if (!this.isDone) throw this.malformed();
  }

  /** Skips one value. Returns its number of fields if it's an object, and otherwise -1. */
  skipValue(depth = 0): number {
    if (depth > MAX_DEPTH) throw this.malformed();
    const tag = this.tag();
    if (tag < PayloadTag.ShortString) return -1;
    const fields = this.fieldCount(tag);
    if (fields >= 0) this.skipValues(2 * fields, depth);
    else this.skipOther(tag, depth);
    return fields;
  }

  protected malformed(): RangeError {
    return new RangeError('the payload is malformed');
  }

  private skipValues(count: number, depth: number): void {
    for (let left = count; left > 0; left--) this.skipValue(depth + 1);
  }

  private skipItems(count: number, depth: number): void {
    for (let left = count, fields = -1; left > 0; left--) {
      if (fields >= 0 && this.bytes[this.at] === PayloadTag.SameFields) {
        this.at++;
        this.skipValues(fields, depth + 1);
      } else fields = this.skipValue(depth + 1);
    }
  }

  private skipOther(tag: number, depth: number): unknown {
    const length = this.stringLength(tag);
    if (length >= 0) return this.skip(length);
    const items = this.itemCount(tag);
    if (items >= 0) return this.skipItems(items, depth);
    switch (tag) {
      case PayloadTag.Null:
      case PayloadTag.Undefined:
      case PayloadTag.False:
      case PayloadTag.True:
        return undefined;
      case PayloadTag.Int8:
        return this.skip(1);
      case PayloadTag.Int16:
        return this.skip(2);
      case PayloadTag.Int32:
        return this.skip(4);
      case PayloadTag.Float64:
      case PayloadTag.Date:
      case PayloadTag.BigInt64:
        return this.skip(8);
      case PayloadTag.TypedArray:
        this.skip(1);
        return this.skip(this.varint());
      case PayloadTag.String16:
      case PayloadTag.Buffer:
      case PayloadTag.ArrayBuffer:
      case PayloadTag.BigPositive:
      case PayloadTag.BigNegative:
        return this.skip(this.varint());
      case PayloadTag.Map:
        return this.skipValues(2 * this.varint(), depth);
      case PayloadTag.Set:
        return this.skipValues(this.varint(), depth);
      case PayloadTag.Ref:
        return this.skipValues(2, depth);
      case PayloadTag.Error:
        this.skipValues(2, depth);
        return this.skipValues(2 * this.varint(), depth);
      default:
        throw this.malformed();
    }
  }
}
