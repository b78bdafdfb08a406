// Runs the samples' workers with everything twice that a crash could repeat. ai-adapter.spec.ts does that for the agent.
import { type ProjectedChange, SwarmModule, SwarmRegistry } from 'nestjs-swarm';
import { createTestWorker, memoryStore, SwarmTestCluster } from 'nestjs-swarm/testing';
import { expect, it, onTestFinished } from 'vitest';
import { DeviceWorker } from '../../../sample/01-device-fleet/src/devices/device.worker.js';
import { ReadingsService } from '../../../sample/01-device-fleet/src/readings/readings.service.js';
import { CartWorker } from '../../../sample/03-shop/src/carts/cart.worker.js';
import { type Order, OrderTable } from '../../../sample/03-shop/src/orders/order.table.js';
import { OrderWorker } from '../../../sample/03-shop/src/orders/order.worker.js';
import { AuctionWorker } from '../../../sample/04-live-auction/src/auctions/auction.worker.js';
import { PATIENCE_MS } from '../support/patience.js';

const HOUR = 3_600_000;

it("counts a device's readings once", async () => {
  const options = { args: { model: 'L1' }, providers: [ReadingsService], interruptOnce: true };
  const device = await createTestWorker(DeviceWorker, options);
  onTestFinished(() => device.close());
  await device.ref.call('record', 2);
  await device.ref.call('record', 3, { idempotencyKey: 'a' });
  expect(await device.ref.call('state')).toMatchObject({ total: 5, readings: 2 });
});

it('places one order for a cart', async () => {
  const rows = new Map<string, Order | undefined>();
  const table = { apply: ({ name, value }: ProjectedChange<Order>) => rows.set(name, value) };
  const store = memoryStore();
  const cluster = await SwarmTestCluster.create({
    nodes: 1,
    interruptOnce: true,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store, workerDefaults: { retryCalls: true } })],
      providers: [CartWorker, OrderWorker, { provide: OrderTable, useValue: table }],
    }),
  });
  onTestFinished(() => cluster.close());
  const swarm = cluster.app(0).get(SwarmRegistry);
  const cart = await swarm.register('anna', CartWorker);
  await cart.call('add', { name: 'tea', cents: 420 });
  await cart.call('checkOut');
  await cluster.advance(0, { timeoutMs: PATIENCE_MS });
  expect([...rows.values()]).toEqual([{ customer: 'anna', cents: 420, status: 'placed' }]);
  expect(await swarm.locate('anna')).toBeUndefined();
});

it('takes a bid once, and closes the auction', async () => {
  const args = { title: 'Lamp', startingPrice: 100, closesAt: new Date(Date.now() + HOUR) };
  const auction = await createTestWorker(AuctionWorker, { args, interruptOnce: true });
  onTestFinished(() => auction.close());
  const bid = { bidder: 'ann', amount: 120 };
  await auction.ref.call('bid', bid, { idempotencyKey: 'a' });
  await auction.advance(HOUR, { timeoutMs: PATIENCE_MS });
  expect(await auction.ref.call('history')).toEqual([bid]);
  expect(await auction.ref.call('status')).toMatchObject({ isClosed: true });
});
