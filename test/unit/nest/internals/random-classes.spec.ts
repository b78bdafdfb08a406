// Compares what users see of random classes with Nest's serializer, and with their JSON.
import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Exclude, Expose, instanceToPlain, Transform, Type } from '../../../support/class-transformer.js';
import { copy } from './public-codec.js';

const KEYS = ['a', 'b', 'child'];
const DECORATORS = {
  none: () => {},
  exclude: Exclude(),
  expose: Expose(),
  group: Expose({ groups: ['admin'] }),
  mask: Transform(({ value }) => value + 1),
};
const TO_JSON = {
  none: undefined,
  itself: (entity: object) => entity,
  spread: (entity: object) => ({ ...entity }),
  serializer: instanceToPlain,
  columns,
};

/** Like an ORM, reads the columns of an entity and its relations by name. */
function columns(value: unknown): unknown {
  if (typeof value !== 'object') return value;
  return Array.isArray(value)
    ? value.map(columns)
    : Object.fromEntries(KEYS.map((key) => [key, columns(Reflect.get(value!, key))]));
}

const keyOf = <T extends object>(object: T) => fc.constantFrom(...(Object.keys(object) as Array<keyof T>));
const level = fc.record({
  a: keyOf(DECORATORS),
  b: keyOf(DECORATORS),
  toJson: keyOf(TO_JSON),
  rows: fc.array(fc.record({ a: fc.nat(2), b: fc.nat(2) }), { minLength: 1, maxLength: 3 }),
  hidesOthers: fc.boolean(),
  hasType: fc.boolean(),
  hasGetter: fc.boolean(),
  isFrozen: fc.constantFrom(false, false, true),
  usesPrivate: fc.boolean(),
  isPlain: fc.constantFrom(false, false, true),
});
type Level = typeof level extends fc.Arbitrary<infer T> ? T : never;

function define([own, ...below]: Level[]): { cls?: unknown; make(): unknown } {
  if (!own) return { make: () => 0 };
  const child = define(below);
  const convert = TO_JSON[own.toJson];
  class Entity {
    readonly #convert = convert;
    toJSON?() {
      return (own!.usesPrivate ? this.#convert : convert)!(this);
    }
  }
  if (!convert) delete Entity.prototype.toJSON;
  for (const key of ['a', 'b'] as const) DECORATORS[own[key]](Entity.prototype, key);
  Expose()(Entity.prototype, 'child');
  if (own.hidesOthers) Exclude()(Entity);
  if (own.hasType) Type(() => child.cls)(Entity.prototype, 'child');
  const one = (row: object) => {
    const value = child.make();
    const field = {
      enumerable: true,
      configurable: true,
      ...(own.hasGetter ? { get: () => value } : { value }),
    };
    const entity = Object.defineProperty(Object.assign(own.isPlain ? {} : new Entity(), row), 'child', field);
    return own.isFrozen ? Object.freeze(entity) : entity;
  };
  return { cls: Entity, make: () => (own.rows.length > 1 ? own.rows.map(one) : one(own.rows[0]!)) };
}

const levels = (changes: Partial<Level>) =>
  fc.array(
    level.map((one): Level => Object.assign(one, changes)),
    { minLength: 1, maxLength: 4 },
  );

/** Returns what a user gets, and checks that the original is unchanged. */
function shown(value: unknown): unknown {
  const before = inspect(value, { depth: null });
  try {
    return copy(value);
  } finally {
    expect(inspect(value, { depth: null })).toBe(before);
  }
}

it.each(['none', 'serializer'] as const)("equals Nest's serializer if each toJSON() is %s", (toJson) => {
  const property = fc.property(levels({ toJson, usesPrivate: false }), (some) => {
    const value = define(some).make();
    expect(shown(value)).toEqual(instanceToPlain(value));
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});

it('equals the JSON if no decorator hides anything', () => {
  const all = levels({ a: 'none', b: 'none', hidesOthers: false });
  const property = fc.property(all, (some) => {
    const value = define(some).make();
    expect(shown(value)).toEqual(JSON.parse(JSON.stringify(value)));
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});

it("is refused, or equals Nest's serializer, if both are mixed", () => {
  const outcomes = { refused: 0, right: 0 };
  const property = fc.property(levels({}), (some) => {
    const value = define(some).make();
    let result: unknown;
    try {
      result = shown(value);
    } catch (error) {
      expect(String(error)).toMatch(/UnserializableError: answer.*(would bypass|has rules of its own)/);
      return void outcomes.refused++;
    }
    expect(result).toEqual(instanceToPlain(value));
    return void outcomes.right++;
  });
  fc.assert(property, { seed: 1, numRuns: 1_500 });
  expect(Math.min(outcomes.refused, outcomes.right)).toBeGreaterThan(300);
});
