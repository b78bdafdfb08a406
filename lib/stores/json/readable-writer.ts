// Writes the JSON of an encoded value straight from its bytes, which takes a fraction of the time of decoding and stringifying it. See
// `readable-payload.ts` for the format.
import { Buffer } from 'node:buffer';
import { ByteWriter } from '../../common/payload/byte-writer.js';
import { PayloadCursor } from '../../common/payload/payload-cursor.js';
import { MAX_DEPTH, PayloadTag } from '../../common/payload/payload-tag.js';

export const DATE = '$date';
export const PAYLOAD = '$payload';

const [QUOTE, BACKSLASH, COMMA, COLON, DOLLAR] = [0x22, 0x5c, 0x2c, 0x3a, 0x24];
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Shared by all writers, because each one runs to its end without calling other code. */
const out = new ByteWriter();

/** The start and end in the output of each key of an object, including its colon. */
type KeyOffsets = readonly number[];

/** @throws RangeError if the bytes are malformed */
export function jsonOf(bytes: Uint8Array): string {
  const writer = new ReadableWriter(bytes);
  try {
    writer.value(0);
    writer.assertDone();
    return out.bytes.toString('utf8', 0, out.length);
  } finally {
    out.reset();
  }
}

class ReadableWriter extends PayloadCursor {
  /** Writes one value. Returns its keys if it was written as an object. */
  value(depth: number): KeyOffsets | undefined {
    const { at } = this;
    const { length } = out;
    const written = depth <= MAX_DEPTH && this.readable(depth);
    if (written) return written === true ? undefined : written;
    this.at = at;
    out.length = length;
    this.skipValue(depth);
    // On its own, `undefined` is encoded as no bytes.
    const end = this.bytes[at] === PayloadTag.Undefined ? at : this.at;
    out.latin1(`{"${PAYLOAD}":"${this.bytes.toString('base64', at, end)}"}`);
    return undefined;
  }

  /** Writes a value that JSON can represent. Otherwise, returns false, and may have written a part of it. */
  private readable(depth: number): KeyOffsets | boolean {
    const { bytes } = this;
    const tag = this.tag();
    if (tag < PayloadTag.ShortString) return ascii(String(tag));
    const length = this.stringLength(tag);
    if (length >= 0) return this.string(length);
    const fields = this.fieldCount(tag);
    if (fields >= 0) return this.object(fields, depth);
    const items = this.itemCount(tag);
    if (items >= 0) return this.array(items, depth);
    switch (tag) {
      case PayloadTag.Null:
        return ascii('null');
      case PayloadTag.False:
        return ascii('false');
      case PayloadTag.True:
        return ascii('true');
      case PayloadTag.Int8:
        return ascii(String(bytes.readInt8(this.skip(1))));
      case PayloadTag.Int16:
        return ascii(String(bytes.readInt16LE(this.skip(2))));
      case PayloadTag.Int32:
        return ascii(String(bytes.readInt32LE(this.skip(4))));
      case PayloadTag.Float64: {
        const value = bytes.readDoubleLE(this.skip(8));
        return Number.isFinite(value) && !Object.is(value, -0) && ascii(String(value));
      }
      case PayloadTag.Date: {
        const date = new Date(bytes.readDoubleLE(this.skip(8)));
        return (
          !Number.isNaN(date.getTime()) && ascii(`{"${DATE}":"`) && ascii(date.toISOString()) && ascii('"}')
        );
      }
      default:
        return false;
    }
  }

  /** Returns false for a string with NUL, because PostgreSQL can't query such JSON. */
  private string(length: number): boolean {
    const start = this.skip(length);
    out.reserve(length + 2);
    const { bytes, at: end } = this;
    const text = out.bytes;
    let to = out.length;
    text[to++] = QUOTE;
    for (let from = start; from < end; from++) {
      const byte = bytes[from]!;
      if (byte < 0x20 || byte === QUOTE || byte === BACKSLASH)
        return escaped(bytes.toString('utf8', start, end));
      text[to++] = byte;
    }
    text[to++] = QUOTE;
    out.length = to;
    return true;
  }

  private object(count: number, depth: number): KeyOffsets | false {
    const keys: number[] = [];
    out.u8(OPEN_OBJECT);
    for (let index = 0; index < count; index++) {
      if (index > 0) out.u8(COMMA);
      const start = out.length;
      const length = this.stringLength(this.tag());
      if (length < 0 || this.isMark(length) || !this.string(length)) return false;
      out.u8(COLON);
      keys.push(start, out.length);
      this.value(depth + 1);
    }
    out.u8(CLOSE_OBJECT);
    return keys;
  }

  /** True if the next key would make its object look like a tagged value. */
  private isMark(length: number): boolean {
    const { bytes, at } = this;
    return bytes[at] === DOLLAR && [DATE, PAYLOAD].includes(bytes.toString('latin1', at, at + length));
  }

  private array(count: number, depth: number): boolean {
    let keys: KeyOffsets | undefined;
    out.u8(OPEN_ARRAY);
    for (let index = 0; index < count; index++) {
      if (index > 0) out.u8(COMMA);
      if (this.bytes[this.at] !== PayloadTag.SameFields) keys = this.value(depth + 1);
      // Without the previous item, this one has no encoding of its own.
      else if (!keys) return false;
      else this.objectWithKeys(keys, depth + 1);
    }
    out.u8(CLOSE_ARRAY);
    return true;
  }

  private objectWithKeys(keys: KeyOffsets, depth: number): void {
    this.at++;
    out.u8(OPEN_OBJECT);
    for (let index = 0; index < keys.length; index += 2) {
      if (index > 0) out.u8(COMMA);
      const end = keys[index + 1]!;
      let from = keys[index]!;
      out.reserve(end - from);
      const text = out.bytes;
      let to = out.length;
      while (from < end) text[to++] = text[from++]!;
      out.length = to;
      this.value(depth + 1);
    }
    out.u8(CLOSE_OBJECT);
  }
}

function ascii(text: string): true {
  out.reserve(text.length);
  out.writeAscii(text, out.length);
  out.length += text.length;
  return true;
}

function escaped(text: string): boolean {
  if (text.includes('\0')) return false;
  const json = JSON.stringify(text);
  out.reserve(Buffer.byteLength(json));
  out.length += out.bytes.write(json, out.length);
  return true;
}
