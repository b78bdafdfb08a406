// Encodes payloads as JSON, with tags for the types that JSON lacks. A tag is an array whose first item is a string
// that starts with "$", so an array that looks like one is wrapped. There are no references, so text decodes to a
// value of about its own size.

/** The maximum nesting of a value that a client sends. */
export const MAX_REQUEST_DEPTH = 32;
/** Far higher, so that a worker can wrap one client's value without making it unsendable to the others. */
export const MAX_REPLY_DEPTH = 256;

/** Parsing a bigint takes more than linear time. */
const BIGINT = /^-?\d{1,1024}$/;
/** The most arguments to pass to `String.fromCharCode`. */
const CHUNK_BYTES = 8192;
const TYPED_ARRAYS: ReadonlyArray<new (buffer: ArrayBuffer) => ArrayBufferView> = [
  Uint8Array,
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];

/** @throws TypeError if the value is circular, is nested too deeply, or contains a function, a symbol, or a Blob */
export function encode(value: unknown, maxDepth: number): string {
  return JSON.stringify(toTagged(value, maxDepth));
}

/**
 * Converts the result of `JSON.parse` back to the encoded value, reusing its objects.
 *
 * @throws if `encode` couldn't have produced such a value
 */
export function fromTagged(json: unknown, depth: number): unknown {
  if (typeof json !== 'object' || json === null) return json;
  if (!Array.isArray(json)) {
    const object = json as Record<string, unknown>;
    const inner = deeper(depth);
    for (const key of Object.keys(object)) object[checkedKey(key)] = fromTagged(object[key], inner);
    return object;
  }
  if (!isTag(json)) return itemsOf(json, depth);
  const [tag, content, base64] = json as unknown[];
  if (tag === '$u') return undefined;
  if (tag === '$a') return itemsOf(content, depth);
  if (tag === '$s') return new Set(itemsOf(content, depth));
  if (tag === '$m') return mapOf(itemsOf(content, depth));
  if (typeof content === 'string') {
    if (tag === '$n') return Number(content);
    if (tag === '$d') return new Date(Number(content));
    if (tag === '$i') return BigInt(checkedBigint(content));
    if (tag === '$b' && typeof base64 === 'string') return bytesOf(content, base64);
  }
  throw new TypeError('a value has an unknown tag');
}

function toTagged(value: unknown, depth: number): unknown {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return value;
    case 'number':
      return Number.isFinite(value) ? value : ['$n', String(value)];
    case 'undefined':
      return ['$u'];
    case 'bigint':
      return ['$i', checkedBigint(String(value))];
    case 'object':
      return value && objectToTagged(value, depth);
    default:
      throw new TypeError(`a ${typeof value} cannot be serialized`);
  }
}

function objectToTagged(value: object, depth: number): unknown {
  if (Array.isArray(value)) {
    const items = taggedItems(value, depth);
    return isTag(value) ? ['$a', items] : items;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype) {
    // Unlike `instanceof`, this works for objects from another frame or realm.
    const kind = Object.prototype.toString.call(value).slice(8, -1);
    if (kind === 'Date') return ['$d', String(Number(value))];
    if (kind === 'Set') return ['$s', taggedItems(value as Set<unknown>, depth)];
    if (kind === 'Map') return ['$m', taggedItems([...(value as Map<unknown, unknown>)].flat(), depth)];
    if (kind === 'ArrayBuffer') return ['$b', kind, base64Of(new Uint8Array(value as ArrayBuffer))];
    if (TYPED_ARRAYS.some(({ name }) => name === kind)) {
      const { buffer, byteOffset, byteLength } = value as ArrayBufferView;
      return ['$b', kind, base64Of(new Uint8Array(buffer, byteOffset, byteLength))];
    }
    if ('~public' in value) return value['~public'];
    if ('toJSON' in value && typeof value.toJSON === 'function')
      return toTagged(value.toJSON(), deeper(depth));
    // A built-in object, such as a Blob, keeps its content in internal slots, so it would arrive empty.
    if (
      kind === 'Blob' ||
      kind === 'File' ||
      ArrayBuffer.isView(value) ||
      (kind !== 'Object' && kind !== 'Error' && Object.keys(value).length === 0)
    )
      throw new TypeError(`a ${kind} cannot be serialized`);
  }
  const inner = deeper(depth);
  const copy: Record<string, unknown> = {};
  for (const key of Object.keys(value))
    copy[checkedKey(key)] = toTagged((value as Record<string, unknown>)[key], inner);
  return copy;
}

function isTag([first]: readonly unknown[]): boolean {
  return typeof first === 'string' && first.startsWith('$');
}

function taggedItems(items: Iterable<unknown>, depth: number): unknown[] {
  const inner = deeper(depth);
  return Array.from(items, (item) => toTagged(item, inner));
}

function itemsOf(json: unknown, depth: number): unknown[] {
  if (!Array.isArray(json)) throw new TypeError('a tag has no items');
  const inner = deeper(depth);
  return json.map((item) => fromTagged(item, inner));
}

function mapOf(keysAndValues: readonly unknown[]): Map<unknown, unknown> {
  const map = new Map<unknown, unknown>();
  for (let at = 0; at < keysAndValues.length; at += 2) map.set(keysAndValues[at], keysAndValues[at + 1]);
  return map;
}

function base64Of(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES)
    text += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + CHUNK_BYTES));
  return btoa(text);
}

function bytesOf(kind: string, base64: string): ArrayBuffer | ArrayBufferView {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  if (kind === 'ArrayBuffer') return bytes.buffer;
  const TypedArray = TYPED_ARRAYS.find(({ name }) => name === kind);
  if (!TypedArray) throw new TypeError('a typed array has an unknown type');
  return new TypedArray(bytes.buffer);
}

function deeper(depth: number): number {
  if (depth === 0) throw new TypeError('a value is circular or nested too deeply');
  return depth - 1;
}

function checkedBigint(digits: string): string {
  if (!BIGINT.test(digits)) throw new TypeError('a bigint must have at most 1,024 digits');
  return digits;
}

/** Rejects the key whose assignment would set a prototype, as messages between nodes do. */
function checkedKey(key: string): string {
  if (key === '__proto__') throw new TypeError(`the key "${key}" cannot be serialized`);
  return key;
}
