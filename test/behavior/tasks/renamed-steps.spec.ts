// A deploy moves a worker whose step is running to a node on which that step has another name.
import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import { DurableTask, SwarmModule, SwarmRegistry, SwarmTask, SwarmWorker } from '../../../lib/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';

it('makes the task stuck, instead of paying with a second key', async () => {
  const keys: string[] = [];
  let step = 'charge';

  @SwarmWorker({ type: 'Payment' })
  class Payment {
    @SwarmTask() readonly pay = new DurableTask(async (task) => {
      await task.step(step, ({ idempotencyKey }) => new Promise(() => void keys.push(idempotencyKey)), {
        interruptible: true,
      });
    });

    @MessagePattern('begin')
    begin() {
      this.pay.start();
    }

    @MessagePattern('pending')
    pending() {
      return this.pay.pending();
    }
  }

  const store = memoryStore();
  const cluster = await SwarmTestCluster.create({
    nodes: 2,
    logger: false,
    module: (options) => ({
      module: class AppModule {},
      imports: [SwarmModule.forRoot({ ...options, store })],
      providers: [Payment],
    }),
  });
  onTestFinished(() => cluster.close());
  const names = Array.from({ length: 8 }, (_, index) => `payment-${index}`);
  const ref = (name: string) => cluster.app(1).get(SwarmRegistry).ref(name, Payment);
  for (const name of names) await ref(name).call('begin');
  await expect.poll(() => keys.length).toBe(names.length);

  step = 'charge card';
  await cluster.stop(0);
  const statuses = async () => {
    const tasks = await Promise.all(names.map((name) => ref(name).call('pending')));
    return new Set(tasks.flat().map(({ status }) => status));
  };
  // The workers that haven't moved are still in their step.
  await expect.poll(statuses).toEqual(new Set(['stuck', 'running']));
  expect(keys).toHaveLength(names.length);
});
