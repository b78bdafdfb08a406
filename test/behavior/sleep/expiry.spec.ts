import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  OnHandoff,
  SwarmContext,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  WorkerNotFoundError,
} from '../../../lib/index.js';
import { Tombstones } from '../../../lib/kernel/registry/tombstones.js';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { createTestWorker, memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;

let deaths = 0;

class Counter {
  @SwarmState() total = 0;

  @MessagePattern('add')
  add(): number {
    return ++this.total;
  }

  @MessagePattern('show')
  show(): number {
    return this.total;
  }

  @MessagePattern('remind')
  remind(@Payload() inMs: number, @Ctx() { worker }: SwarmContext): void {
    worker.remind('add', { inMs });
  }

  @OnHandoff('die')
  die(): void {
    deaths++;
  }
}

@SwarmWorker({ idleMs: MINUTE, expireAfterMs: DAY })
class Cart extends Counter {}

@SwarmWorker({ idleMs: MINUTE })
class Order extends Counter {}

async function boot(store = memoryStore() as StoreBackend) {
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, cluster: 'shop', store })],
      providers: [Cart, Order],
    }),
  });
  onTestFinished(() => cluster.close());
  const swarm = cluster.app(1).get(SwarmRegistry);
  const names = async (type = 'Cart') =>
    (await swarm.list(type, { limit: 1_000 })).items.map(({ name }) => name);
  return { cluster, swarm, store, names, cart: swarm.ref('cart', Cart) };
}

describe('expireAfterMs', () => {
  it('unregisters workers that have slept that long, without a hook, and leaves other classes alone', async () => {
    const { cluster, swarm, names, cart } = await boot();
    await Promise.all(
      Array.from({ length: 120 }, (_, index) => swarm.ref(`cart-${index}`, Cart).call('add')),
    );
    await Promise.all([cart.call('add'), swarm.ref('order', Order).call('add')]);
    await cluster.advance(DAY - MINUTE);
    expect(await names()).toHaveLength(121);
    deaths = 0;
    await cluster.advance(2 * MINUTE);
    expect([await names(), await names('Order'), deaths]).toEqual([[], ['order'], 0]);
    await expect(swarm.existing('cart', Cart).call('show')).rejects.toThrow(WorkerNotFoundError);
    expect(await cart.call('add')).toBe(1);
  });

  it("keeps expired workers out of every node's queue of ordinary tombstones", async () => {
    const { cluster, cart } = await boot();
    const add = vi.spyOn(Tombstones.prototype, 'add');
    const addExpired = vi.spyOn(Tombstones.prototype, 'addExpired');
    onTestFinished(() => void vi.restoreAllMocks());
    await cart.call('add');
    await cluster.advance(DAY + MINUTE);
    await eventually(() => expect(new Set(addExpired.mock.contexts).size).toBe(2));
    expect(add).not.toHaveBeenCalled();
  });

  it('restarts the count after a read, and keeps idempotency keys while it counts', async () => {
    const cart = await createTestWorker(Cart);
    onTestFinished(() => cart.close());
    await cart.ref.call('add', undefined, { idempotencyKey: 'first' });
    await cart.advance(DAY / 2);
    expect(await cart.ref.call('add', undefined, { idempotencyKey: 'first' })).toBe(1);
    for (let day = 0; day < 3; day++) {
      await cart.advance(DAY - MINUTE);
      expect(await cart.ref.call('show')).toBe(1);
    }
  });

  it('keeps a worker until its last reminder has run, and counts from then', async () => {
    const { cluster, names, cart } = await boot();
    await cart.call('remind', 3 * DAY);
    await cluster.advance(4 * DAY - 60 * MINUTE);
    expect(await names()).toEqual(['cart']);
    await cluster.advance(62 * MINUTE);
    expect(await names()).toEqual([]);
  });

  it('restarts the count of a worker that was running when all nodes crashed', async () => {
    const before = await boot();
    await before.cart.call('add');
    await before.cluster.advance(MINUTE);
    await before.cart.call('show');
    await Promise.all([before.cluster.kill(0), before.cluster.kill(1)]);
    const { cluster, names } = await boot(before.store);
    // The count starts `idleMs` later, because a crash can leave a worker asleep that was just in use.
    await cluster.advance(DAY);
    expect(await names()).toEqual(['cart']);
    await cluster.advance(MINUTE);
    expect(await names()).toEqual([]);
  });

  it.each(['show', 'remind'] as const)(
    'spares a worker that handles %s just before its deletion',
    async (pattern) => {
      const { cluster, swarm, store, cart } = await boot();
      await cart.call('add');
      const remove = store.remove.bind(store);
      const removal = vi.spyOn(store, 'remove').mockImplementationOnce(async (...request) => {
        await swarm.call('cart', pattern, 9 * DAY);
        return remove(...request);
      });
      await cluster.advance(DAY + MINUTE);
      expect(removal).toHaveBeenCalledOnce();
      expect(await swarm.existing('cart', Cart).call('show')).toBe(1);
    },
  );

  it('rejects the option without idleMs', async () => {
    @SwarmWorker({ expireAfterMs: DAY })
    class Sleepless extends Counter {}

    await expect(createTestWorker(Sleepless)).rejects.toThrow('expireAfterMs needs idleMs');
  });
});
