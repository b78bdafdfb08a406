// Compares what users see of random classes with Nest's serializer. Keys and values are few, so that they often coincide.
import { inspect } from 'node:util';
import * as fc from 'fast-check';
import { beforeEach, expect, it } from 'vitest';
import { Exclude, Expose, instanceToPlain, Transform, Type } from '../../../support/class-transformer.js';
import { createPublicCodec, forgetClassStrategies } from './public-codec.js';

beforeEach(forgetClassStrategies);

const { copy } = await createPublicCodec();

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
    forgetClassStrategies();
    const value = define(levels).make();
    const before = inspect(value, { depth: null });
    expect(copy(value)).toEqual(instanceToPlain(value));
    expect(inspect(value, { depth: null })).toBe(before);
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
});

it('gives each moved field the rules of its own object, although others have the same value', () => {
  const decorators = { ...DECORATORS, scale: Transform(({ value, obj }) => value * Number(obj['id'])) };
  const rows = fc.array(fc.record({ cls: fc.nat(2), a: fc.nat(1) }), { maxLength: 6 });
  const rules = fc.tuple(keyOf(decorators), keyOf(decorators), keyOf(decorators));
  const pickers = fc.constantFrom(TO_JSON.spread, ({ a, id }: { a: number; id: number }) => ({ a, id }));
  const property = fc.property(rules, rows, pickers, (names, values, pick) => {
    const types = names.map((name) => {
      class Row {}
      decorators[name](Row.prototype, 'a');
      return Row;
    });
    class Page {
      rows = values.map(({ cls, a }, id) => Object.assign(new types[cls]!(), { id, a }));
      toJSON() {
        return { items: this.rows.map(pick).toReversed() };
      }
    }
    expect(copy(new Page())).toEqual({ items: instanceToPlain(new Page().rows.toReversed()) });
  });
  fc.assert(property, { seed: 1, numRuns: 300 });
});

it('does work in proportion to the result, although all rows have the same masked value', () => {
  const readsFor = (length: number) => {
    let reads = 0;
    class Line {
      @Transform(({ value }) => value / 100) price = 500;
      constructor(id: number) {
        Object.defineProperty(this, 'id', { enumerable: true, configurable: true, get: () => ++reads && id });
      }
    }
    class Order {
      lines = Array.from({ length }, (_, id) => new Line(id));
      toJSON() {
        return { items: this.lines.map(TO_JSON.spread) };
      }
    }
    copy(new Order());
    return reads;
  };
  expect(readsFor(200)).toBe(100 * readsFor(2));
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
