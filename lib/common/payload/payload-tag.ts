/**
 * The type tag that starts each encoded value. Tags below `0xc0` embed a value or length: `0x00-0x7f` is an
 * integer, `0x80-0x9f` a string, `0xa0-0xaf` an object, and `0xb0-0xbf` an array. Tags are part of the wire
 * format, so never change or reuse one.
 */
export const PayloadTag = {
  ShortString: 0x80,
  ShortObject: 0xa0,
  ShortArray: 0xb0,
  Null: 0xc0,
  Undefined: 0xc1,
  False: 0xc2,
  True: 0xc3,
  Int8: 0xc4,
  Int16: 0xc5,
  Int32: 0xc6,
  Float64: 0xc7,
  String: 0xc8,
  /** A UTF-16 string, used if it has lone surrogates, which UTF-8 can't represent. */
  String16: 0xc9,
  Object: 0xca,
  Array: 0xcb,
  Date: 0xcc,
  Map: 0xcd,
  Set: 0xce,
  Buffer: 0xcf,
  ArrayBuffer: 0xd0,
  TypedArray: 0xd1,
  BigInt64: 0xd2,
  BigPositive: 0xd3,
  BigNegative: 0xd4,
  Error: 0xd5,
  Ref: 0xd6,
  /** An array item with the same keys as the preceding object. Only its values follow. */
  SameFields: 0xd7,
} as const;

/** The maximum nesting depth, which protects the stack from cyclic or malicious values. */
export const MAX_DEPTH = 200;

/** The one key that payloads can't have, because assigning it would set an object's prototype. */
export const PROTO = '__proto__';

/** Returns the bytes that start an encoded object with this many fields. */
export function objectHeadOf(count: number): Uint8Array {
  if (count <= 0x0f) return Uint8Array.of(PayloadTag.ShortObject | count);
  const head: number[] = [PayloadTag.Object];
  let rest = count;
  for (; rest > 0x7f; rest >>>= 7) head.push((rest & 0x7f) | 0x80);
  return Uint8Array.of(...head, rest);
}
