import { AsyncLocalStorage } from 'node:async_hooks';
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  type DiscoveryContext,
  type DistributionStrategy,
  SwarmCluster,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  type WorkerContext,
} from '../../../../lib/index.js';
import type { StoreBackend } from '../../../../lib/stores/index.js';
import { memoryStore, SwarmTestCluster } from '../../../../lib/testing/index.js';
import { eventually } from '../../../support/eventually.js';

const transaction = new AsyncLocalStorage<string>();

@SwarmWorker()
class Order {
  @SwarmState() paid = 0;
  private context!: WorkerContext;

  onWorkerStart(context: WorkerContext): void {
    this.context = context;
  }

  @MessagePattern('pay')
  pay(): Promise<void> {
    return transaction.run('handler', () => {
      this.paid++;
      return this.context.save();
    });
  }
}

it('calls the store, strategy, and discovery outside the async context of requests and handlers', async () => {
  const seen = new Set<string>();
  const note = (what: string) => void seen.add(`${what}: ${transaction.getStore() ?? 'none'}`);
  const store = memoryStore() as StoreBackend;
  for (const method of ['claim', 'save', 'remove', 'find'] as const) {
    const original = store[method].bind(store) as (...args: unknown[]) => never;
    store[method] = (...args: unknown[]) => (note(method), original(...args));
  }
  const strategy: DistributionStrategy = {
    place: (nodes) => (note('place'), { nodeFor: () => (note('nodeFor'), nodes[0]?.id) }),
  };
  let discovery!: DiscoveryContext;
  const provider = {
    name: 'noting',
    start: async (context: DiscoveryContext) => void (discovery = context),
    candidates: vi.fn(async () => (note('candidates'), [])),
    stop: async () => note('stop'),
  };
  const cluster = await SwarmTestCluster.create({
    nodes: 1,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store, strategy, discovery: [provider] })],
      providers: [Order],
    }),
  });
  onTestFinished(() => cluster.close());
  await transaction.run('request', async () => {
    const registry = cluster.app(0).get(SwarmRegistry);
    await registry.ref('order', Order).call('pay');
    await registry.unregister('order');
    await registry.locate('order');
    provider.candidates.mockClear();
    discovery.changed();
    await eventually(() => expect(provider.candidates).toHaveBeenCalled());
    await cluster.app(0).get(SwarmCluster).drain();
  });
  const called = ['claim', 'save', 'remove', 'find', 'place', 'nodeFor', 'candidates', 'stop'];
  expect(seen).toEqual(new Set(called.map((what) => `${what}: none`)));
});
