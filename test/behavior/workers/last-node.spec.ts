import { setTimeout as sleep } from 'node:timers/promises';
import { Controller, Inject, Module, Post } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import {
  OnHandoff,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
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

it('delivers what sleep hooks send, also to new workers, whose own hooks then run', async () => {
  @SwarmWorker()
  class Relay extends Counter {
    private buffer = 0;
    private next = '';

    constructor(@Inject(SwarmRegistry) private readonly swarm: SwarmRegistry) {
      super();
    }

    @MessagePattern()
    note(@Payload() [count, next]: [number, string]) {
      this.buffer += count;
      this.next = next;
    }

    @OnHandoff('sleep')
    async flush() {
      const count = this.buffer;
      this.buffer = 0;
      if (this.next === 'sum') this.swarm.ref('sum', Counter).cast('add', count);
      else await this.swarm.ref(this.next, Relay).call('note', [count, 'sum']);
    }
  }
  const store = memoryStore();
  const first = await smallCluster([Counter, Relay], { store });
  await first.cluster.stop(1);
  await first.swarm.ref('old site', Relay).call('note', [1, 'sum']);
  for (const site of ['old site', 'new site'])
    await first.swarm.ref(`meter of ${site}`, Relay).call('note', [10, site]);
  await first.cluster.stop(0);
  const { swarm } = await smallCluster([Counter, Relay], { store });
  expect(await swarm.ref('sum', Counter).call('add', 0)).toBe(21);
});

it.each(['timer', 'reminder'])(
  'starts no more runs of a busy %s, and delivers the casts of the last',
  async (kind) => {
    @SwarmWorker()
    class Meter extends Counter {
      constructor(@Inject(SwarmRegistry) private readonly swarm: SwarmRegistry) {
        super();
      }

      onWorkerStart(worker: WorkerContext) {
        if (worker.restored) return;
        if (kind === 'timer') worker.setInterval(() => this.poll(), 1);
        else worker.remind('poll', { inMs: 0 });
        this.again = () => kind === 'reminder' && worker.remind('poll', { inMs: 0 });
      }

      private again = (): unknown => undefined;

      @MessagePattern()
      async poll() {
        await sleep(20);
        polled.push(this);
        this.again();
        this.swarm.ref('sum', Counter).cast('add', 1);
      }
    }
    const polled: unknown[] = [];
    const store = memoryStore();
    const first = await smallCluster([Counter, Meter], { store, drain: { timeoutMs: 600_000 } });
    await first.cluster.stop(1);
    for (const name of ['a', 'b', 'c']) {
      await first.swarm.register(name, Meter);
      await sleep(7);
    }
    await expect.poll(() => new Set(polled).size).toBe(3);
    await first.cluster.stop(0);
    const { swarm } = await smallCluster([Counter], { store });
    expect(await swarm.ref('sum', Counter).call('add', 0)).toBe(polled.length);
  },
);
