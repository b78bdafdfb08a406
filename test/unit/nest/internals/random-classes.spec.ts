// Compares what users see of random classes with Nest's serializer. Keys and values are few, so that they often coincide.
import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { createPayloadCodec } from '../../../../lib/common/payload/payload-codec.js';
import { loadClassRules } from '../../../../lib/nest/internals/class-transformer.js';
import { Exclude, Expose, instanceToPlain, Transform, Type } from '../../../support/class-transformer.js';
import { QuietLogger } from '../../../support/quiet.logger.js';

const classes = await loadClassRules(new QuietLogger());
const codec = createPayloadCodec({ refs: { describe: () => undefined, make: () => ({}) }, classes });
const copy = (value: unknown) =>
  codec.copy(value, { root: 'answer', instances: 'public', maxBytes: 8_000_000 });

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

it("shows the same fields and values as Nest's serializer", () => {
  const property = fc.property(fc.array(level, { minLength: 1, maxLength: 4 }), (levels) => {
    const value = define(levels).make();
    const before = inspect(value, { depth: null });
    expect(copy(value)).toEqual(instanceToPlain(value));
    expect(inspect(value, { depth: null })).toBe(before);
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
});

it('does work in proportion to the result, although each row can reach all others', () => {
  const readsFor = (length: number) => {
    let reads = 0;
    class Row {
      @Exclude() hash = 'secret';
      constructor(readonly table: { name: string; rows: Row[] }) {
        Object.defineProperty(this, 'id', { enumerable: true, get: () => ++reads });
      }
      toJSON() {
        return { ...this, table: this.table.name };
      }
    }
    const table = { name: 'rows', rows: [] as Row[] };
    table.rows = Array.from({ length }, () => new Row(table));
    copy(table.rows);
    return reads;
  };
  expect(readsFor(100)).toBe(100 * readsFor(1));
});
