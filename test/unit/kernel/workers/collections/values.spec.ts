// What a collection does with its values, whether or not it belongs to a worker.
import { inspect, isDeepStrictEqual } from 'node:util';
import { runInNewContext } from 'node:vm';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { createPayloadCodec } from '../../../../../lib/common/payload/payload-codec.js';
import { SwarmList, SwarmMap, UnserializableError } from '../../../../../lib/index.js';

const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) } });

const newValue = () => ({
  tags: ['a'],
  nested: { count: 1 } as { count?: number },
  at: new Date(5),
  seen: new Set([{ id: 1 }]),
  prices: new Map([['a', { cents: 1 }]]),
});
type Value = ReturnType<typeof newValue>;

const MUTATIONS: Record<string, (value: Value) => unknown> = {
  assignment: (value) => (value.nested.count = 2),
  'a new property': (value) => Object.assign(value, { more: 1 }),
  delete: (value) => delete value.nested.count,
  defineProperty: (value) => Object.defineProperty(value.nested, 'count', { value: 2 }),
  push: (value) => value.tags.push('b'),
  'an array length': (value) => (value.tags.length = 0),
  setTime: (value) => value.at.setTime(6),
  setUTCFullYear: (value) => value.at.setUTCFullYear(2000),
  'Set.add': (value) => value.seen.add({ id: 2 }),
  'Set.clear': (value) => value.seen.clear(),
  'a member of a Set': (value) => ([...value.seen][0]!.id = 2),
  'Map.set': (value) => value.prices.set('b', { cents: 2 }),
  'Map.delete': (value) => value.prices.delete('a'),
  'a value in a Map': (value) => (value.prices.get('a')!.cents = 2),
};

describe('a stored value', () => {
  it.each(Object.entries(MUTATIONS))('rejects a change by %s', (_, mutate) => {
    const [original, withBytes] = [newValue(), { ...newValue(), bytes: Buffer.of(1) }];
    const list = new SwarmList([original, withBytes, newValue()]);
    list.update(2, () => undefined);
    for (const value of [original, withBytes, ...list])
      expect(() => mutate(value as Value)).toThrow(TypeError);
    expect(list.slice()).toMatchObject([newValue(), newValue(), newValue()]);
  });

  it('rejects every setter of a Date', () => {
    const date = new SwarmList([new Date(1)]).at(0) as unknown as Record<string, (value: number) => void>;
    for (const method of Object.getOwnPropertyNames(Date.prototype).filter((name) => name.startsWith('set')))
      expect(() => date[method]!(1), method).toThrow(TypeError);
  });

  it('stays the same object, and can be sent and stored again', () => {
    const value = newValue();
    const map = new SwarmMap<string, Value>([['a', value]]);
    expect([map.get('a') === value, isDeepStrictEqual(value, newValue())]).toEqual([true, true]);
    expect(map.set('b', map.get('a')!).get('b')).toBe(value);
    const rules = { root: 'reply', instances: 'refuse', maxBytes: Infinity } as const;
    expect(codec.decode(codec.encode(map.get('b'), rules))).toStrictEqual(newValue());
  });

  it('is replaced by a copy if freezing would leave a way to change it', () => {
    const target = { count: 1 };
    const date = Object.freeze(new Date(1));
    const error = Object.assign(new Error('failed'), { cause: { count: 1 } });
    const list = new SwarmList<unknown>([
      new Proxy(target, {}),
      date,
      Object.assign([1], { extra: 1 }),
      { [Symbol('hidden')]: 1 },
      error,
    ]);
    target.count = 2;
    date.setTime(2);
    expect(list.slice()).toStrictEqual([{ count: 1 }, new Date(1), [1], {}, new Error('failed')]);
  });

  it('leaves an error usable for the loggers that mark it', () => {
    const error = new Error('failed');
    const list = new SwarmList([{ error }]);
    Object.assign(error, { [Symbol('seen')]: true, message: 'logged' });
    expect(list.at(0)!.error.message).toBe('failed');
    expect(() => Object.assign(list.at(0)!.error, { message: 'changed' })).toThrow(TypeError);
  });

  it('is frozen even if it comes from another realm', () => {
    const value = runInNewContext('({ at: new Date(1), seen: new Set([1]) })') as {
      at: Date;
      seen: Set<number>;
    };
    const list = new SwarmList([value]);
    expect(() => value.at.setTime(2)).toThrow(TypeError);
    expect(() => value.seen.clear()).toThrow(TypeError);
    expect(list.at(0)).toEqual({ at: new Date(1), seen: new Set([1]) });
  });

  it.each([
    ['a Buffer', () => Buffer.of(1)],
    ['a typed array', () => Uint8Array.of(1)],
    ['a large Buffer', () => Buffer.alloc(20_000, 1)],
  ])('keeps its own copy of %s', (_, make) => {
    const bytes = make();
    const list = new SwarmList([{ bytes }]);
    bytes[0] = 2;
    list.at(0)!.bytes[0] = 3;
    expect(list.at(0)!.bytes[0]).toBe(1);
  });

  it('has a deeply readonly type', () => {
    type Json = string | Json[] | { [key: string]: Json };
    const map = new SwarmMap<
      string,
      { tags: string[]; pair: [number, Date]; seen: Set<number>; json: Json }
    >();
    const value = map.get('a');
    expectTypeOf(value?.tags).toEqualTypeOf<readonly string[] | undefined>();
    expectTypeOf(value?.pair).toEqualTypeOf<readonly [number, Date] | undefined>();
    expectTypeOf(value?.seen).toEqualTypeOf<ReadonlySet<number> | undefined>();
    if (!value) return;
    map.set('b', { ...value, tags: [...value.tags, 'b'] });
    // @ts-expect-error The function returns the new length.
    map.update('b', ({ tags }) => tags.push('c'));
  });
});

describe('a write that throws', () => {
  const deep = (levels: number): unknown => (levels === 0 ? 1 : [deep(levels - 1)]);
  type Write = (map: SwarmMap<string, unknown>, list: SwarmList<unknown>) => unknown;

  it.each<[string, Write, RegExp]>([
    ['a function', (map) => map.set('a', { run() {} }), /SwarmMap\[…\]\.run: a function/],
    ['an instance', (_, list) => list.push(2, new URL('http://a/')), /SwarmList\[…\]/],
    [
      'a value that the plain form would nest too deeply',
      (map) => map.set('b', deep(199)),
      /nested more than/,
    ],
    ['a nested collection', (map, list) => map.set('b', { list }), /can only be the initial value/],
    ['an object as key', (map) => map.set({} as string, 1), /must be a string or a number, not an object/],
    ['a bigint as key', (map) => map.set(1n as never, 1), /a string or a number, not 1n/],
    ['no key', (map) => map.set(undefined as never, 1), /not undefined/],
    ['an update of a missing key', (map) => map.update('b', () => undefined), /has no entry "b"/],
    ['an update that returns a value', (map) => map.update('a', (() => 1) as never), /return nothing/],
    [
      'an async update',
      (map) => map.update('a', (() => Promise.reject(new Error('late'))) as never),
      /must be synchronous/,
    ],
    [
      'an async search',
      (_, list) => list.removeAt(list.findIndex(() => Promise.reject(new Error('late')))),
      /findIndex\(\) must be synchronous/,
    ],
    [
      'an update that throws',
      (map) =>
        map.update('a', (value) => {
          (value as { count: number }).count++;
          throw new Error('changed my mind');
        }),
      /changed my mind/,
    ],
    [
      'an update of a primitive',
      (_, list) => list.update(0, () => undefined),
      /can't modify 1, which isn't an object/,
    ],
    ['an assignment to an index', (_, list) => Object.assign(list, { 0: 2 }), /not extensible/],
    ['an assignment to a key', (map) => Object.assign(map, { b: 2 }), /not extensible/],
    ['the -1 of findIndex', (_, list) => list.removeAt(-1), /no entry at index -1; its length is 1/],
    ['an index past the end', (_, list) => list.set(1, 2), /no entry at index 1/],
    ['a fractional index', (_, list) => list.update(0.5, () => undefined), /no entry at index 0.5/],
  ])('changes nothing: %s', (_, write, message) => {
    const map = new SwarmMap<string, unknown>([['a', { count: 1 }]]);
    const list = new SwarmList<unknown>([1]);
    expect(() => write(map, list)).toThrow(message);
    expect([[...map], [...list]]).toEqual([[['a', { count: 1 }]], [1]]);
  });

  it('leaves its value unfrozen', () => {
    const value = { count: 1 };
    expect(() => new SwarmList<unknown>().push(value, Symbol('no'))).toThrow(UnserializableError);
    expect(Object.isFrozen(value)).toBe(false);
  });

  it("doesn't bring back an entry that update() removed", () => {
    const list = new SwarmList([{ id: 1 }, { id: 2 }]);
    expect(() => list.update(0, () => void list.shift())).toThrow(/removed its own entry/);
    expect(list.slice()).toEqual([{ id: 2 }]);
  });
});

describe('reading', () => {
  it('treats indexes as an array does', () => {
    const array = [0, 1, undefined, 3];
    const list = new SwarmList([-1, ...array]);
    list.shift();
    const indexes = [-Infinity, -5, -4, -1.5, -0.5, 0, 1.5, 3, 4, Infinity, NaN, undefined] as number[];
    for (const start of indexes) {
      expect(list.at(start)).toBe(array.at(start));
      for (const end of indexes) expect(list.slice(start, end)).toEqual(array.slice(start, end));
    }
    expect([
      list.findIndex((value, index) => value === index && index > 1),
      list.findIndex(() => false),
    ]).toEqual([3, -1]);
  });

  it('treats keys as a Map does', () => {
    const entries = [1, '1', -0, 0, NaN, NaN, ''].map((key, index) => [key, index] as const);
    const [map, expected] = [new SwarmMap(entries), new Map(entries)];
    const visited: unknown[] = [];
    map.forEach((value, key) => visited.push([key, value]));
    expect([visited, [...map.keys()], [...map.values()]]).toEqual([
      [...expected],
      [...expected.keys()],
      [...expected.values()],
    ]);
    expect([map.size, map.has(NaN), map.delete(1), map.delete(1), map.get(1)]).toEqual([
      5,
      true,
      true,
      false,
      undefined,
    ]);
  });

  it('exposes the entries to JSON and to deep comparisons', () => {
    expect(JSON.stringify([new SwarmMap([['a', 1]]), new SwarmList([1])])).toBe('[{"a":1},[1]]');
    const equalsOne = (value: number) => isDeepStrictEqual(new SwarmList([1]), new SwarmList([value]));
    expect([equalsOne(1), equalsOne(2)]).toEqual([true, false]);
  });

  it('shows the entries in logs', () => {
    expect(inspect([new SwarmMap([['a', 1]]), new SwarmList([1])])).toBe("[ Map(1) { 'a' => 1 }, [ 1 ] ]");
  });
});
