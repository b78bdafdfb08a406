// Tells whether two calls with the same idempotency key are the same request, without saving their payloads.
import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';

const FINGERPRINT_BYTES = 12;
const RULES = { root: 'data', instances: 'flatten', maxBytes: Infinity } as const;

/** Returns the hashes of a handler's name and one payload, as Latin-1 strings. */
export type Fingerprints = (handler: string) => string[];

/**
 * Returns the fingerprints of a decoded payload as it is now. Deeply equal payloads have the same hashes, whatever
 * the order of their properties, map entries, and set items.
 *
 * The first hash ignores properties whose value is `undefined`, which a DTO has for each optional field. The last
 * doesn't, and is found only in old rows. For most payloads, there is only one.
 */
export function fingerprintsOf(codec: PayloadCodec, payload: unknown): Fingerprints {
  const encode = (keepsUndefined: () => boolean): Uint8Array =>
    codec.encode(sorted(codec, payload, keepsUndefined), RULES);
  let hasUndefined = false;
  const bytes = encode(() => {
    hasUndefined = true;
    return false;
  });
  const forms = hasUndefined ? [bytes, encode(() => true)] : [bytes];
  return (handler) =>
    forms.map((form) =>
      hash('sha256', Buffer.concat([Buffer.from(`${handler}\n`), form]), 'binary').slice(
        0,
        FINGERPRINT_BYTES,
      ),
    );
}

/**
 * Returns a copy of a value in which all unordered collections are sorted.
 *
 * @param keepsUndefined called for each property whose value is `undefined`
 */
function sorted(codec: PayloadCodec, value: unknown, keepsUndefined: () => boolean): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const sort = (item: unknown): unknown => sorted(codec, item, keepsUndefined);
  if (Array.isArray(value)) return value.map(sort);
  if (value instanceof Set) return new Set(inByteOrder(codec, Array.from(value, sort)));
  if (value instanceof Map)
    return new Map(inByteOrder(codec, Array.from(value, sort)) as Array<[unknown, unknown]>);
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  const entries = Object.entries(value)
    .filter(([, field]) => field !== undefined || keepsUndefined())
    .sort(([one], [other]) => (one < other ? -1 : 1));
  return Object.fromEntries(entries.map(([key, field]) => [key, sort(field)]));
}

function inByteOrder(codec: PayloadCodec, items: readonly unknown[]): unknown[] {
  return items
    .map((item) => ({ item, bytes: codec.encode(item, RULES) }))
    .sort((one, other) => Buffer.compare(one.bytes, other.bytes))
    .map(({ item }) => item);
}
