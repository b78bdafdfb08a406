// Mistakes that the swarm can't reject, because released programs make them.
import { MessagePattern, Payload } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  ReadOnly,
  type RegistryEvent,
  SwarmGroups,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { watch } from '../support/readers.js';

const MINUTE = 60_000;

class Echo {
  @SwarmState() total = 0;

  @ReadOnly()
  @MessagePattern('echo')
  echo(@Payload() data: unknown) {
    return data;
  }
}

@SwarmWorker({ idleMs: MINUTE })
class Cart extends Echo {}

@SwarmWorker()
class Order extends Echo {}

/** Starts two nodes that host the workers, and a third that doesn't know their classes. */
async function boot() {
  const warnings: string[] = [];
  const ignore = () => undefined;
  const store = memoryStore();
  const cluster = await SwarmTestCluster.create({
    nodes: 3,
    logger: { log: ignore, error: ignore, warn: (line: string) => void warnings.push(line) },
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store })],
      providers: options.node?.name === 'node-3' ? [] : [Cart, Order],
    }),
  });
  onTestFinished(() => cluster.close());
  warnings.length = 0;
  const registries = [0, 1, 2].map((node) => cluster.app(node).get(SwarmRegistry));
  return { cluster, warnings, registries, swarm: registries[0]!, groups: cluster.app(0).get(SwarmGroups) };
}

describe('watch()', () => {
  const ends = (events: readonly RegistryEvent[]) =>
    events.filter(({ type }) => type === 'unregistered').map(({ name, sleeping }) => [name, sleeping]);

  it('tells sleep from deletion on every node', async () => {
    const { cluster, registries, swarm } = await boot();
    const watchers = registries.map((registry) => watch(registry.watch()));
    for (const name of ['deleted', 'idle']) await swarm.register(name, Cart);
    await swarm.unregister('deleted');
    await cluster.advance(2 * MINUTE);
    for (const { items } of watchers)
      await eventually(() =>
        expect(ends(items)).toEqual([
          ['deleted', false],
          ['idle', true],
        ]),
      );
  });
});

describe('warnings', () => {
  it('name each unknown option once', async () => {
    const { swarm, groups, warnings } = await boot();
    const order = swarm.ref('order', 'Order');
    const misspelled = { timeout: 5 } as never;
    for (const round of [1, 2]) {
      expect(await order.call('echo', round, misspelled)).toBe(round);
      await groups.multiCall('all', 'echo', round, misspelled);
      order.stream('echo', round, { timeoutMs: 5 } as never);
      order.live('echo', round, misspelled);
      order.feed('news', misspelled);
    }
    expect(warnings.map((line) => line.split('. ')[0])).toEqual([
      `call('echo') ignores the unknown option "timeout"`,
      `multiCall('echo') ignores the unknown option "timeout"`,
      `stream('echo') ignores the unknown option "timeoutMs"`,
      `live('echo') ignores the unknown option "timeout"`,
      `feed('news') ignores the unknown option "timeout"`,
    ]);
  });

  it('point out a payload that consists of options, and still send it', async () => {
    const { swarm, warnings } = await boot();
    const order = swarm.ref('order', Order);
    for (const payload of [{}, [], Buffer.of(1), { timeoutMs: 5, item: 'lamp' }])
      await order.call('echo', payload);
    await order.call('echo', { timeoutMs: 5 }, {});
    await order.call('echo', undefined, { idempotencyKey: 'a', timeoutMs: MINUTE, signal: undefined });
    expect(warnings).toEqual([]);
    for (const idempotencyKey of ['b', 'c'])
      expect(await order.call('echo', { idempotencyKey })).toEqual({ idempotencyKey });
    expect(warnings).toEqual([expect.stringContaining(`Write call('echo', undefined, { idempotencyKey })`)]);
  });
});
