// Standby and the `linearizable` option, as a Nest application sees them.
import { Inject, Injectable } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  ReadOnly,
  storePeers,
  SwarmCluster,
  SwarmConfigurationError,
  SwarmCron,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';

const NAMES = Array.from({ length: 12 }, (_, index) => `counter-${index}`);
const HOUR = 3_600_000;

@SwarmWorker()
class Counter {
  @SwarmState() total = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }

  @ReadOnly()
  @MessagePattern('show')
  show(): number {
    return this.total;
  }

  @MessagePattern('peek')
  peek(): number {
    return this.total;
  }
}

@SwarmWorker({ linearizable: true })
class Strict extends Counter {}

@SwarmWorker({ linearizable: false })
class Relaxed extends Counter {}

@SwarmWorker({ linearizable: true, durability: 'backup' })
class Replicated extends Counter {}

@SwarmWorker()
class Echo {
  @MessagePattern('echo')
  echo(): string {
    return 'echo';
  }
}

@Injectable()
class Reports {
  readonly runs = vi.fn();

  constructor(@Inject(SwarmCluster) readonly cluster: SwarmCluster) {}

  @SwarmCron('0 * * * *')
  send(): void {
    this.runs();
  }
}

async function boot(
  nodes: number,
  providers: Array<new (...args: never[]) => object>,
  more: SwarmModuleOptions,
) {
  const cluster = await SwarmTestCluster.create({
    nodes,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, ...more })],
      providers,
    }),
  });
  onTestFinished(() => cluster.close());
  return cluster;
}

describe('a node that is cut off from the other two', () => {
  async function partitioned() {
    const store = memoryStore() as StoreBackend;
    const cluster = await boot(3, [Counter, Echo, Reports], { store });
    const [larger, smaller] = [0, 2].map((index) => cluster.app(index).get(SwarmRegistry));
    const health = () => cluster.app(2).get(SwarmCluster).isHealthy().swarm;
    const addToAll = (registry: SwarmRegistry) =>
      Promise.all(NAMES.map((name) => registry.ref(name, Counter).call('add')));
    await addToAll(larger!);
    await eventually(async () => {
      const [roster] = await store.read('@roster:test', ['roster'], true);
      expect(JSON.parse(roster!.state!).nodes).toHaveLength(3);
    });
    const isolate = async (): Promise<void> => {
      cluster.cut(0, 2);
      cluster.cut(1, 2);
      await eventually(() => expect(health().status).toBe('down'));
    };
    return { cluster, larger: larger!, smaller: smaller!, health, addToAll, isolate };
  }

  it('reports down and names the partition, until it heals', async () => {
    const { cluster, smaller, health, isolate, addToAll } = await partitioned();
    await isolate();
    const reason = /node-3\S+ is standing by: a network partition .* node-1\S+, node-2/;
    expect(health().reason).toMatch(reason);
    await expect(smaller.ref('new', Counter).call('add')).rejects.toThrow(reason);
    await expect(
      smaller.ref(NAMES[0]!, Counter).call('show', undefined, { timeoutMs: 500 }),
    ).rejects.toThrow();
    expect(cluster.app(2).get(SwarmCluster).explain(NAMES[0]!).reason).toMatch(reason);
    await expect(smaller.unregister(NAMES[0]!)).rejects.toThrow(reason);
    cluster.heal();
    await eventually(() => expect(health()).toEqual({ status: 'up', nodes: 3 }));
    await cluster.settled();
    expect(await addToAll(smaller)).toEqual(NAMES.map(() => 2));
  });

  it('keeps running workers without state fields', async () => {
    const { smaller, isolate } = await partitioned();
    await isolate();
    expect(await smaller.ref('echo', Echo).call('echo')).toBe('echo');
  });

  it('continues its live queries after the heal', async () => {
    const { cluster, larger, smaller, isolate, addToAll } = await partitioned();
    const shown = new Map<string, number>();
    for (const name of NAMES) {
      const subscription = smaller
        .ref(name, Counter)
        .live('show')
        .subscribe((total) => shown.set(name, total));
      onTestFinished(() => subscription.unsubscribe());
    }
    await eventually(() => expect([...shown.values()]).toEqual(NAMES.map(() => 1)));
    await isolate();
    await cluster.settled();
    await addToAll(larger);
    cluster.heal();
    await eventually(() => expect([...shown.values()]).toEqual(NAMES.map(() => 2)));
  });

  it('leaves cron jobs to the larger side', async () => {
    const { cluster, isolate } = await partitioned();
    await isolate();
    await cluster.advance(3 * HOUR);
    const [first, second, third] = [0, 1, 2].map(
      (index) => cluster.app(index).get(Reports).runs.mock.calls.length,
    );
    expect([first! + second!, third]).toEqual([3, 0]);
  });
});

describe('linearizable', () => {
  it.each([
    [undefined, 'show', Counter, 1],
    [undefined, 'show', Relaxed, 0],
    [false, 'show', Counter, 0],
    [false, 'show', Strict, 1],
    [false, 'peek', Relaxed, 1],
  ] as const)(
    'set to %s for the module makes %s of %o cost %i queries',
    async (linearizable, read, cls, queries) => {
      const store = memoryStore() as StoreBackend;
      const cluster = await boot(1, [cls], { store, linearizable });
      const counter = cluster.app(0).get(SwarmRegistry).ref('counter', cls);
      await counter.call('add');
      const check = vi.spyOn(store, 'checkClaims');
      expect([await counter.call('add'), await counter.call(read)]).toEqual([2, 2]);
      expect(check).toHaveBeenCalledTimes(queries);
    },
  );
});

it.each([
  ['linearizable without a store', [], { linearizable: true }, /linearizable needs a store; pass one/],
  [
    'storePeers() without a store',
    [],
    { discovery: [storePeers()] },
    /storePeers\(\) needs a store; pass one/,
  ],
  ['a linearizable class without a store', [Strict], {}, /Strict.*linearizable needs durability 'store'/],
  [
    'a linearizable class with replicas',
    [Replicated],
    { store: memoryStore() },
    /don't set another durability/,
  ],
  ["the roster's cluster name", [], { store: memoryStore(), cluster: '@roster:shop' }, /is reserved/],
])('rejects %s', async (_, providers, options, message) => {
  const error: unknown = await boot(1, providers, options).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(SwarmConfigurationError);
  expect((error as Error).message).toMatch(message);
});
