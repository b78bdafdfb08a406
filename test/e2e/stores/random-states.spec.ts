// Builds random states with shared objects, and checks that each is rejected, or is the same graph after a restart.
import { MessagePattern, Payload } from '@nestjs/microservices';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { SwarmMap, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import * as stores from '../../support/all-stores.js';
import { bootApp } from '../../support/boot-app.js';
import { seeds } from '../../support/seeds.js';
import { currentDatabaseKinds } from '../support/databases.js';
import { PATIENT } from '../support/patience.js';
import { openDatabase, type OpenStore } from './support/open-database.js';

const KEYS = [
  'a',
  'b',
  '0',
  '',
  'a.b',
  'constructor',
  'prototype',
  '$date',
  '$payload',
  '@swarm.shared',
  '\0',
];
const PRIMITIVES = [0, -0, 1.5, Number.NaN, '', 'é', null, undefined, true, 7n];
const CONTAINERS = ['object', 'object', 'object', 'array', 'array', 'map', 'set'] as const;

/** Each node may use the earlier ones, so the graph has shared objects, and no cycles. */
const graph = fc.array(
  fc.record({
    kind: fc.oneof(
      { weight: 40, arbitrary: fc.constantFrom(...CONTAINERS) },
      { weight: 8, arbitrary: fc.constantFrom('date', 'buffer', 'ref') },
      { weight: 1, arbitrary: fc.constant('getter') },
    ),
    children: fc.array(fc.tuple(fc.nat(50), fc.nat(50)), { maxLength: 3 }),
  }),
  { minLength: 3, maxLength: 10 },
);
type Graph = typeof graph extends fc.Arbitrary<infer T> ? T : never;

function build(nodes: Graph, ref: () => object): unknown[] {
  const made: unknown[] = [];
  const pick = (at: number) =>
    at % 4 === 0 || made.length === 0 ? PRIMITIVES[at % PRIMITIVES.length] : made[at % made.length];
  for (const { kind, children } of nodes) {
    const items = children.map(([, at]) => pick(at));
    const makers: Record<string, () => unknown> = {
      object: () => Object.fromEntries(children.map(([key], at) => [KEYS[key % KEYS.length], items[at]])),
      array: () => items,
      map: () => new Map(children.map(([key], at) => [pick(key), items[at]])),
      set: () => new Set(items),
      date: () => new Date(0),
      buffer: () => Buffer.from('a'),
      getter: () => Object.defineProperty({}, 'now', { get: () => 1, enumerable: true }),
      ref,
    };
    made.push(makers[kind]!());
  }
  return made.slice(-3);
}

/** Describes a value's content, and which of its objects are the same. */
function shapeOf(value: unknown, known = new Map<unknown, number>()): string {
  if (typeof value !== 'object' || value === null)
    return `${typeof value} ${Object.is(value, -0) || String(value)}`;
  if (known.has(value)) return `#${known.get(value)}`;
  known.set(value, known.size);
  const list = (items: Iterable<unknown>) => Array.from(items, (item) => shapeOf(item, known)).join();
  if (value instanceof Date || Buffer.isBuffer(value)) return JSON.stringify(value);
  if (value instanceof Map) return `Map(${list([...value].flat())})`;
  if (value instanceof Set) return `Set(${list(value)})`;
  if (Array.isArray(value)) return `[${list(value)}]`;
  if (Object.getPrototypeOf(value) !== Object.prototype) return `ref ${(value as { name: string }).name}`;
  const properties = Object.entries(Object.getOwnPropertyDescriptors(value));
  return `{${list(properties.flatMap(([key, property]) => [key, property.get ? 'getter' : property.value]))}}`;
}

@SwarmWorker()
class Holder {
  @SwarmState() first: unknown = null;
  @SwarmState() second: unknown = null;
  @SwarmState() third: unknown = null;
  @SwarmState() readonly entries = new SwarmMap<string, unknown>();

  constructor(private readonly registry: SwarmRegistry) {}

  @MessagePattern('fill')
  fill(@Payload() nodes: Graph) {
    const ref = () => this.registry.ref('other', Holder);
    [this.first, this.second, this.third] = build(nodes, ref);
    this.entries.set('key', build(nodes, ref));
    return this.shape();
  }

  @MessagePattern('fail')
  fail() {
    this.first = 'undone';
    throw new Error('failed');
  }

  @MessagePattern('shape')
  shape() {
    return [shapeOf([this.first, this.second, this.third]), shapeOf(this.entries.get('key'))];
  }
}

async function startApplication(openStore: OpenStore) {
  const options = { ...PATIENT, cluster: 'shop', discovery: [], store: openStore(stores) };
  const app = await bootApp({ imports: [SwarmModule.forRoot(options)], providers: [Holder] });
  return { app, holder: (at: number) => app.get(SwarmRegistry).ref(`holder:${at}`, Holder) };
}

it.each(currentDatabaseKinds)('rejects a state, or restores exactly its graph from %s', async (kind) => {
  const { openStore } = await openDatabase(kind);
  const graphs = seeds(2).flatMap((seed) => fc.sample(graph, { seed, numRuns: 120 }));
  const before = await startApplication(openStore);
  const empty = await before.holder(-1).call('shape');
  const expected = await Promise.all(
    graphs.map(async (nodes, at) => {
      const holder = before.holder(at);
      const shape = await holder.call('fill', nodes).catch((error: Error) => {
        expect(error.message).toMatch(/is a getter|is a ref/);
        return empty;
      });
      if (at % 2 === 0) await expect(holder.call('fail')).rejects.toThrow('failed');
      return shape;
    }),
  );
  await before.app.close();

  const after = await startApplication(openStore);
  expect(await Promise.all(graphs.map((_, at) => after.holder(at).call('shape')))).toEqual(expected);
  expect(expected.filter(([fields]) => fields!.includes('#')).length).toBeGreaterThan(graphs.length / 3);
  expect(expected).toContain(empty);
});
