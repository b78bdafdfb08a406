import { Ctx, EventPattern, MessagePattern, Payload } from '@nestjs/microservices';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  type DieReason,
  OnHandoff,
  type StateStore,
  staticQuorumRing,
  SwarmContext,
  SwarmModule,
  type SwarmModuleOptions,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { TappedStore } from '../support/tapped-store.js';

let reasons: DieReason[];
let receipts: string[];
beforeEach(() => void ([reasons, receipts] = [[], []]));

@SwarmWorker()
class Printer {
  @EventPattern('print')
  print(@Payload() line: string) {
    receipts.push(line);
  }
}

@SwarmWorker()
class Cart {
  @SwarmState() private items: string[] = [];

  constructor(private readonly registry: SwarmRegistry) {}

  @MessagePattern('add')
  add(@Payload() item: string) {
    return this.items.push(item);
  }

  @MessagePattern('stop')
  stop(@Ctx() ctx: SwarmContext) {
    ctx.worker.stop();
    return this.checkOut();
  }

  @MessagePattern('unregister')
  async unregister(@Ctx() ctx: SwarmContext) {
    return (await this.registry.unregister(ctx.worker.name)) && this.checkOut();
  }

  @MessagePattern('stopAndSave')
  async stopAndSave(@Ctx() ctx: SwarmContext) {
    ctx.worker.stop();
    this.items.push('saved');
    await ctx.worker.save();
    return 'saved';
  }

  @OnHandoff('die')
  die(reason: DieReason) {
    reasons.push(reason);
    if (this.items.includes('photo')) this.registry.ref('printer', Printer).cast('print', 'delete the photo');
  }

  private checkOut() {
    this.items.push('bag');
    this.registry.ref('printer', Printer).cast('print', this.items.join());
    return this.items.length;
  }
}

async function start(more: Partial<SwarmModuleOptions>) {
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    module: (options) => ({
      module: class AppModule {},
      imports: [SwarmModule.forRoot({ ...options, ...more })],
      providers: [Cart, Printer],
    }),
  });
  onTestFinished(() => cluster.close());
  const registry = cluster.app(0).get(SwarmRegistry);
  const cart = registry.ref('cart', Cart);
  await cart.call('add', 'secret');
  return { registry, cart };
}

describe.each<[string, () => Partial<SwarmModuleOptions>]>([
  ['replicas', () => ({})],
  ['a quorum', () => ({ strategy: staticQuorumRing({ size: 2 }) })],
  ['a store', () => ({ store: memoryStore() })],
])('a handler that ends its own worker, with %s', (_, options) => {
  it.each([
    ['stop', 'stopped'],
    ['unregister', 'unregistered'],
  ] as const)('replies and casts after %s()', async (pattern, reason) => {
    const { registry, cart } = await start(options());
    expect(await cart.call(pattern)).toBe(2);
    expect(reasons).toEqual([reason]);
    expect(await registry.locate('cart')).toBeUndefined();
    await eventually(() => expect(receipts).toEqual(['secret,bag']));
    expect(await cart.call('add', 'new')).toBe(1);
  });

  it('leaves the calls that were queued through ref() to a new worker', async () => {
    const { cart } = await start(options());
    expect(await Promise.all([cart.call('unregister'), cart.call('add', 'new')])).toEqual([2, 1]);
  });
});

describe('a handler of a replicated worker', () => {
  it('is told to call save() before stop()', async () => {
    const { cart } = await start({});
    await expect(cart.call('stopAndSave')).rejects.toThrow('call save() before stop()');
  });
});

describe('the ending of a stored worker', () => {
  async function stored() {
    const store = new TappedStore();
    return { store, ...(await start({ store: store.backend as StateStore })) };
  }

  it.each(['stop', 'unregister'] as const)('takes three statements after %s()', async (how) => {
    const { store, registry, cart } = await stored();
    await registry.register('printer', Printer);
    const spies = (['find', 'claim', 'remove'] as const).map((method) => vi.spyOn(store.backend, method));
    const { length } = store.saves;
    await (how === 'stop' ? cart.call('stop') : registry.unregister('cart'));
    expect([...spies.map(({ mock }) => mock.calls.length), store.saves.length - length]).toEqual([
      1, 1, 1, 0,
    ]);
  });

  it("leaves neither the worker's name nor its data in the store", async () => {
    const { store, registry } = await stored();
    await registry.unregister('cart');
    const { rows } = await store.backend.scan('@roster:test', { prefix: '@deleted', limit: 10 });
    const marks = await store.backend.read(
      '@roster:test',
      rows.map(({ name }) => name),
      true,
    );
    expect(marks).toHaveLength(1);
    expect(JSON.stringify(marks)).not.toMatch(/cart|secret/i);
    expect(store.rows.size).toBe(0);
  });

  it('lets the last handler call save()', async () => {
    const { store, cart } = await stored();
    expect(await cart.call('stopAndSave')).toBe('saved');
    expect(store.rows.size).toBe(0);
  });

  it('holds the last reply and cast until the row is deleted', async () => {
    const { store, cart } = await stored();
    const remove = vi.spyOn(store.backend, 'remove').mockRejectedValue(new Error('the connection was reset'));
    const replied = vi.fn();
    const reply = cart.call('stop', undefined, { timeoutMs: 60_000 }).finally(replied);
    await eventually(() => expect(remove.mock.calls.length).toBeGreaterThan(2));
    expect([replied.mock.calls, receipts]).toEqual([[], []]);
    remove.mockRestore();
    expect(await reply).toBe(2);
    await eventually(() => expect(receipts).toEqual(['secret,bag']));
  });

  it("holds the die hook's cast until the row is deleted", async () => {
    const { store, registry, cart } = await stored();
    await cart.call('add', 'photo');
    const remove = vi.spyOn(store.backend, 'remove').mockRejectedValue(new Error('the connection was reset'));
    const ended = registry.unregister('cart');
    await eventually(() => expect(remove.mock.calls.length).toBeGreaterThan(1));
    expect([reasons, receipts]).toEqual([['unregistered'], []]);
    remove.mockRestore();
    await ended;
    await eventually(() => expect(receipts).toEqual(['delete the photo']));
  });

  it("doesn't tell die that the worker was unregistered if another registration has its name", async () => {
    const { store, cart } = await stored();
    store.rows.set('cart', { ...store.rows.get('cart')!, fence: 1, ...{ registration: 'restored' } });
    await expect(cart.call('add', 'lost')).rejects.toMatchObject({ code: 'ERR_SWARM_NODE_UNAVAILABLE' });
    expect(await cart.call('add', 'new')).toBe(2);
    expect(reasons).toEqual(['conflict']);
  });
});
