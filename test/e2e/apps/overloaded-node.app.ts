import 'reflect-metadata';
import { setTimeout as sleep } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { SwarmCluster, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { burn, offer } from './support/offer.js';
import { serve } from './support/operations.js';
import { swarmOptions } from './support/swarm-options.js';

const HANDLER_MS = 20;

/** Its handlers use the CPU at different points, of which the scheduler can only time the first. */
@SwarmWorker()
class Cruncher {
  @SwarmState() private count = 0;

  @MessagePattern('sync')
  sync(): number {
    burn(HANDLER_MS);
    return ++this.count;
  }

  @MessagePattern('afterAwait')
  async afterAwait(): Promise<number> {
    await Promise.resolve();
    return this.sync();
  }

  @MessagePattern('afterTimer')
  async afterTimer(): Promise<number> {
    await sleep(10);
    return this.sync();
  }

  @MessagePattern('quick')
  quick(): number {
    return ++this.count;
  }

  @MessagePattern('count')
  read(): number {
    return this.count;
  }
}

@Module({
  imports: [SwarmModule.forRoot({ ...swarmOptions(), callTimeoutMs: 5_000 })],
  providers: [Cruncher],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
const registry = app.get(SwarmRegistry);
const cluster = app.get(SwarmCluster);
const events = new Set<string>();
cluster.events$.subscribe(({ type }) => events.add(type));

const operations = {
  ready: (nodes: number) => cluster.ready({ nodes }),
  /** Returns the names with their nodes. */
  register: (count: number) =>
    Promise.all(
      Array.from({ length: count }, async (_, index) => {
        const { name, node } = await registry.register(`cruncher-${index}`, Cruncher);
        return { name, node };
      }),
    ),
  offer: (names: string[], pattern: string, perSecond: number, ms: number) =>
    offer(perSecond, ms, (index) => registry.call(names[index % names.length]!, pattern)),
  async counts(names: string[]) {
    const counts: unknown[] = [];
    for (const name of names) counts.push(await registry.call(name, 'count'));
    return counts;
  },
  events: () => [...events],
};

serve(operations, cluster.self.id);
