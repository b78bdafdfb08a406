// Changes a state at random, and compares what its images give with the encoder's bytes.
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import type { StateBytes } from '../../../../lib/common/payload/state-bytes.js';
import { StateImage } from '../../../../lib/common/payload/state-images.js';
import { seededRandom } from '../../../../lib/common/runtime/virtual-runtime.js';
import {
  bytesOfSnapshot,
  encodeState,
  LargeStateEncoder,
  type Snapshot,
} from '../../../../lib/kernel/workers/fields/state-encoder.js';
import { seeds } from '../../../support/seeds.js';

class Ref {
  readonly type = 'Cart';
  constructor(readonly name: string) {}
}
const codec = createPayloadCodec({
  refs: { describe: (value) => (value instanceof Ref ? value : undefined), make: (name) => new Ref(name) },
  imageThreshold: { encodings: 0, bytes: 0 },
});
const NAMES = ['a', 'b', 'c'];
const KEYS = ['x', 'y', '0', 'constructor', 'é'];
const PRIMITIVES = [
  0,
  -0,
  1,
  2,
  1.5,
  Number.NaN,
  '',
  'x',
  '\ud800',
  'é'.repeat(9_000),
  null,
  undefined,
  true,
  2n ** 70n,
];
const otherRealm = runInNewContext('() => ({ x: [1] })') as () => object;

const stateOf = (values: object, head?: Record<string, unknown>) => ({
  type: 'Cart',
  fields: Object.keys(values).map((name) => ({ key: name, name })),
  values: { ...values } as Record<string, unknown>,
  head,
  maxBytes: 100_000,
  headroom: 0,
});

/** Also shows whether the bytes are a string. */
const textOf = (bytes: StateBytes) =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes).toString('hex');

function outcomeOf(encode: () => Snapshot): string {
  try {
    return textOf(bytesOfSnapshot(encode()));
  } catch (error) {
    return `refused: ${String(error)}`;
  }
}

function changer(seed: number) {
  const random = seededRandom(seed);
  const pick = <T>(items: readonly T[]) => items[Math.floor(random() * items.length)]!;
  const state: Record<string, unknown> = {};
  const objects: object[] = [state];
  const makers: Array<() => object> = [
    () => ({}),
    () => ({ x: pick(PRIMITIVES), y: 1 }),
    () => [{ x: 1 }, { x: 1 }],
    () => [],
    () => new Map([[1, 2]]),
    () => new Set([1]),
    () => new Date(1),
    () => Buffer.from('ab'),
    () => new Error('failed'),
    () => new Ref('cart'),
    () => Object.create(null) as object,
    otherRealm,
  ];
  const invalid = [
    () => () => 1,
    () => new URL('https://example.com'),
    () => JSON.parse('{"__proto__":1}') as object,
    () => Object.defineProperty({}, 'x', { get: () => 1, enumerable: true }),
  ];
  const any = (): unknown => {
    const choice = random();
    if (choice < 0.01) return pick(invalid)();
    if (choice < 0.45) return pick(PRIMITIVES);
    if (choice < 0.6 && objects.length > 1) return pick(objects.slice(1));
    return objects[objects.push(pick(makers)()) - 1];
  };
  /** An equal object in the same place changes only the sharing. */
  const equalOf = (value: unknown) => (value?.constructor === Object ? { ...value } : value);
  const change = (): void => {
    if (objects.length > 12) objects.splice(1, 4);
    const target = random() < 0.25 ? state : pick(objects);
    const removes = random() < 0.25;
    if (target instanceof Date) target.setTime(pick([1, 2, Number.NaN]));
    else if (Buffer.isBuffer(target)) target[0]!++;
    else if (target instanceof Error) target.message += '!';
    else if (target instanceof Map)
      void (removes ? target.delete(pick([...target.keys()])) : target.set(any(), any()));
    else if (target instanceof Set) void (removes ? target.delete(pick([...target])) : target.add(any()));
    else if (Array.isArray(target)) target.splice(pick([0, 1, 2]), pick([0, 1]), ...(removes ? [] : [any()]));
    else if (!(target instanceof Ref)) {
      const key = pick(target === state ? NAMES : KEYS);
      if (removes) Reflect.deleteProperty(target, key);
      else Reflect.set(target, key, random() < 0.2 ? equalOf(Reflect.get(target, key)) : any());
    }
  };
  return { state, change, random, pick };
}

it.each(seeds(20))(
  "gives the encoder's bytes or its error, also for an image that is encoded later: seed %i",
  (seed) => {
    const { state, change, random, pick } = changer(seed);
    const encoder = new LargeStateEncoder(codec);
    const images: Array<[Snapshot, string]> = [];
    for (let step = 0; step < 2_000; step++) {
      while (random() < 0.6) change();
      const head = pick([undefined, { '@reminders': [{ key: 'a' }] }]);
      const expected = outcomeOf(() => encodeState(codec, stateOf(state, head)));
      const isRefused = expected.startsWith('refused');
      if (isRefused || random() < 0.5)
        expect(outcomeOf(() => encoder.encode(stateOf(state, head), random() < 0.5))).toBe(expected);
      else images.push([encoder.encode(stateOf(state, head), true), expected]);
      if (isRefused) Reflect.deleteProperty(state, pick(NAMES));
    }
    expect(images.filter(([image]) => image instanceof StateImage).length).toBeGreaterThan(300);
    for (const [image, expected] of images) {
      const { length } = image;
      const bytes = bytesOfSnapshot(image);
      expect(textOf(bytes)).toBe(expected);
      expect(length).toBeGreaterThanOrEqual(bytes.length);
    }
  },
);

it('refuses a huge sparse array, and a structure whose shared parts multiply', () => {
  let doubled: unknown[] = [];
  for (let level = 0; level < 60; level++) doubled = [doubled, doubled];
  for (const a of [Object.assign([], { length: 4e9 }), doubled])
    expect(() => new LargeStateEncoder(codec).encode(stateOf({ a }), true)).toThrow(
      /too large|exceeds|limit/,
    );
});
