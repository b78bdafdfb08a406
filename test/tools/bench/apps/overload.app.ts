// One node of the overload benchmark.
import 'reflect-metadata';
import { setTimeout as sleep } from 'node:timers/promises';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { ring, SwarmCluster, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from 'nestjs-swarm';
import { burn, offer } from '../../../e2e/apps/support/offer.js';
import { serve } from './serve.js';

const { CLUSTER = '', HOSTING } = process.env;

@SwarmWorker()
class Stock {
  @SwarmState() private sold = 0;

  @MessagePattern('wait')
  async wait(@Payload() ms: number): Promise<number> {
    await sleep(ms);
    return ++this.sold;
  }

  @MessagePattern('compute')
  compute(@Payload() ms: number): number {
    burn(ms);
    return ++this.sold;
  }
}

@Module({
  imports: [
    SwarmModule.forRoot({ cluster: CLUSTER, strategy: ring(), node: { hosting: HOSTING !== 'false' } }),
  ],
  providers: [Stock],
})
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
const registry = app.get(SwarmRegistry);
const cluster = app.get(SwarmCluster);

serve(cluster.self.id, {
  ready: (nodes: number) => cluster.ready({ nodes }),
  async register(workers: number) {
    for (let index = 0; index < workers; index++) await registry.register(`stock-${index}`, Stock);
  },
  offer: (
    workers: number,
    pattern: string,
    handlerMs: number,
    perSecond: number,
    ms: number,
    timeoutMs: number,
  ) =>
    offer(perSecond, ms, (index) =>
      registry.call(`stock-${index % workers}`, pattern, handlerMs, { timeoutMs }),
    ),
});
