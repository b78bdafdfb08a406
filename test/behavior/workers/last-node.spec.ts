import { setTimeout as sleep } from 'node:timers/promises';
import { Controller, Inject, Module, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { OnHandoff, SwarmModule, SwarmRegistry, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { smallCluster } from '../support/small-cluster.js';

@SwarmWorker()
class Counter {
  @SwarmState() total = 0;

  @MessagePattern('add')
  add(@Payload() count: number) {
    return (this.total += count);
  }
}

@SwarmWorker()
class Buffered extends Counter {
  private buffer = 0;

  constructor(@Inject(SwarmRegistry) private readonly swarm: SwarmRegistry) {
    super();
  }

  @MessagePattern('note')
  note() {
    this.buffer++;
  }

  @OnHandoff('sleep')
  async flush() {
    await this.swarm.existing('sum', Counter).call('add', this.buffer);
    this.total += this.buffer;
  }
}

it("lets a running HTTP request make its second call, and doesn't accept another request", async () => {
  const paying = promiseWithResolvers<void>();
  const paid = promiseWithResolvers<void>();
  @Controller()
  class Shop {
    constructor(@Inject(SwarmRegistry) private readonly swarm: SwarmRegistry) {}

    @Post()
    async buy() {
      await this.swarm.ref('taken', Counter).call('add', 1);
      paying.resolve();
      await paid.promise;
      return this.swarm.ref('ordered', Counter).call('add', 1);
    }
  }
  const imports = [SwarmModule.forRoot({ cluster: 'shop', store: memoryStore(), discovery: [] })];
  @Module({ imports, controllers: [Shop], providers: [Counter] })
  class AppModule {}
  const app = await NestFactory.create(AppModule, { logger: false });
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  const response = fetch(url, { method: 'POST' });
  await paying.promise;
  const closed = app.close();
  await sleep(300);
  await expect(fetch(url, { method: 'POST' })).rejects.toThrow('fetch failed');
  paid.resolve();
  expect(await (await response).text()).toBe('1');
  await closed;
});

it("runs a stored worker's sleep hook, which can call another worker", async () => {
  const store = memoryStore();
  const first = await smallCluster([Counter, Buffered], { store });
  await first.cluster.stop(1);
  await first.swarm.register('sum', Counter);
  await first.swarm.ref('buffered', Buffered).call('note');
  await first.cluster.stop(0);
  const { swarm } = await smallCluster([Counter, Buffered], { store });
  expect(await Promise.all(['buffered', 'sum'].map((name) => swarm.call(name, 'add', 0)))).toEqual([1, 1]);
});
