import { MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished } from 'vitest';
import {
  DurableTask,
  SwarmCluster,
  SwarmModule,
  SwarmRegistry,
  SwarmTask,
  SwarmWorker,
} from '../../../lib/index.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';

it('continues a task on the last node without waiting for replicas', async () => {
  let attempts = 0;

  @SwarmWorker()
  class Export {
    @SwarmTask() private readonly job = new DurableTask((task) =>
      task.step('render', () => (++attempts < 3 ? new Promise<void>(() => undefined) : undefined)),
    );

    @MessagePattern('start')
    start(): void {
      this.job.start(undefined);
    }
  }

  const cluster = await SwarmTestCluster.create({
    nodes: 3,
    module: (options) => ({ module: class {}, imports: [SwarmModule.forRoot(options)], providers: [Export] }),
  });
  onTestFinished(() => cluster.close());
  const nodes = [0, 1, 2].map((index) => cluster.app(index).get(SwarmCluster).self.id);
  await cluster.app(0).get(SwarmRegistry).ref('a', Export).call('start');
  const alive = new Set(nodes.keys());
  for (const attempt of [1, 2]) {
    await expect.poll(() => attempts).toBe(attempt);
    const hosts = (index: number): boolean =>
      cluster.app(index).get(SwarmRegistry).whereis('a')?.node === nodes[index];
    const index = [...alive].find(hosts)!;
    alive.delete(index);
    await cluster.kill(index);
  }
  await cluster.advance(10_000);
  expect(attempts).toBe(3);
});
