import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import { SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { heapInUse } from '../../support/garbage.js';

@SwarmWorker({ idleMs: 1_000 })
class Order {
  @SwarmState() private lines = 0;

  @MessagePattern()
  add(): number {
    return ++this.lines;
  }
}

function bufferBytes(): number {
  heapInUse();
  return process.memoryUsage().arrayBuffers;
}

it("keeps no block of Node's buffer pool for a woken worker's start arguments", async () => {
  const store = memoryStore();
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store })],
      providers: [Order],
    }),
  });
  onTestFinished(() => cluster.close());
  const registry = cluster.app(0).get(SwarmRegistry);
  const orders = Array.from({ length: 200 }, (_, id) => registry.ref(`order:${id}`, Order, { id } as never));
  for (const order of orders) await order.call('add');
  await cluster.advance(5_000);
  const before = bufferBytes();
  for (const order of orders) {
    // Other requests use up the pool's current block.
    for (let quarter = 0; quarter < 4; quarter++) Buffer.allocUnsafe(Buffer.poolSize / 4);
    expect(await order.call('add')).toBe(2);
  }
  // The memory of collected buffers is freed in the background.
  await eventually(() => expect((bufferBytes() - before) / orders.length).toBeLessThan(Buffer.poolSize / 4));
});
