// Converts a row's JSON to and from BSON values, so that you can query and index a state's fields in MongoDB.
//
// `{"$date": …}` becomes a BSON date, and `{"$payload": …}` becomes binary data. So does an object that MongoDB or its driver
// would reject or change.
import { Buffer } from 'node:buffer';
import { fromReadable, undecodable } from '../json/readable-payload.js';

/** MongoDB allows 100 levels, including those of the command and the document around a value. */
const MAX_DEPTH = 64;

type Fields = Record<string, unknown>;

export function toBson(json: string): unknown {
  return bsonOf(JSON.parse(json), 0);
}

/** Reverses `toBson`. A missing field is like SQL's null. Never throws, because an error would fail the whole batch. */
export function fromBson(value: unknown): string | null {
  return value === undefined ? null : JSON.stringify(jsonOf(value));
}

/** Returns an upper bound of a value's size in BSON. */
export function bsonSize(value: unknown): number {
  if (typeof value === 'string') return 5 + Buffer.byteLength(value);
  if (typeof value !== 'object' || value === null || value instanceof Date) return 8;
  if (value instanceof Uint8Array) return 5 + value.length;
  let size = 5;
  for (const key in value) size += 2 + Buffer.byteLength(key) + bsonSize((value as Fields)[key]);
  return size;
}

/** Converts in place, because the input is freshly parsed. */
function bsonOf(json: unknown, depth: number): unknown {
  if (typeof json !== 'object' || json === null) return json;
  const fields = json as Fields;
  if (typeof fields['$date'] === 'string') return new Date(fields['$date']);
  const keys = Object.keys(fields);
  if (depth === MAX_DEPTH || keys.some(isReserved)) return Buffer.from(fromReadable(JSON.stringify(json)));
  for (const key of keys) fields[key] = bsonOf(fields[key], depth + 1);
  return fields;
}

/** The driver takes `_bsontype` for one of its classes, and `$ref` for a reference. The server rejects other keys with a `$`. */
function isReserved(key: string): boolean {
  return key.startsWith('$') || key === '_bsontype';
}

/** An operator may have entered a value that JSON would change, such as a Decimal128. Its worker then fails to start. */
function jsonOf(value: unknown): unknown {
  if (typeof value === 'number' && !Number.isFinite(value)) return jsonOf(undecodable(String(value)));
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Date) return { $date: String(value.toJSON()) };
  if (Buffer.isBuffer(value)) return { $payload: value.toString('base64') };
  const fields = value as Fields;
  // Its JSON is the hexadecimal string.
  if (fields['_bsontype'] === 'ObjectId') return value;
  if (fields['_bsontype'] !== undefined || value instanceof RegExp) return jsonOf(undecodable(''));
  for (const key of Object.keys(fields)) fields[key] = jsonOf(fields[key]);
  return fields;
}
