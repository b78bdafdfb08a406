// Takes workers through their whole life: a call with a key, a task, a live query, sleep, and an ending. Three nodes
// share this process and a store in its memory, which is several times faster than separate processes.
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import {
  DurableTask,
  ReadOnly,
  SwarmCluster,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
} from 'nestjs-swarm';
import { memoryStore } from 'nestjs-swarm/testing';
import { filter, firstValueFrom } from 'rxjs';
import { inParallel } from './support/in-parallel.js';
import { serve } from './support/operations.js';
import { swarmOptions } from './support/swarm-options.js';

const IN_FLIGHT = 256;

@SwarmWorker({ type: 'order', idleMs: 500 })
class Order {
  @SwarmState() private shipments = 0;
  @SwarmTask() private readonly shipping = new DurableTask(async (task) => {
    await task.step('pack', () => undefined);
    await task.update('ship', () => this.shipments++);
  });

  @MessagePattern('place')
  place(): void {
    this.shipping.start();
  }

  @ReadOnly()
  @MessagePattern('read')
  read(): number {
    return this.shipments;
  }
}

const store = memoryStore();

function boot() {
  @Module({ imports: [SwarmModule.forRoot({ ...swarmOptions(), store })], providers: [Order] })
  class AppModule {}
  return NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
}

const lasting = [await boot(), await boot()];
const registries = lasting.map((app) => app.get(SwarmRegistry));
const registryFor = (index: number): SwarmRegistry => registries[index % registries.length]!;
const cluster = lasting[0]!.get(SwarmCluster);

async function place(first: number, count: number): Promise<void> {
  await inParallel(count, IN_FLIGHT, async (index) => {
    const order = registryFor(index).ref(`order-${first + index}`, Order);
    await order.call('place', undefined, { idempotencyKey: `request-${first + index}` });
    await firstValueFrom(order.live('read').pipe(filter((shipments) => shipments > 0)));
  });
}

serve(
  {
    ready: () => cluster.ready({ nodes: lasting.length }),
    count: () => registries.reduce((sum, registry) => sum + registry.count(), 0),
    /** Starts a third node, places orders, and stops that node while its last workers are still awake. */
    async place(first: number, count: number) {
      const third = await boot();
      await cluster.ready({ nodes: lasting.length + 1 });
      await place(first, count);
      await third.close();
    },
    end: (first: number, count: number) =>
      inParallel(count, IN_FLIGHT, (index) => registryFor(index).unregister(`order-${first + index}`)),
    heap() {
      gc!();
      return process.memoryUsage().heapUsed;
    },
  },
  cluster.self.id,
);
