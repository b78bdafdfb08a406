// Runs the manual's inline examples, verbatim. docs.spec.ts reports missing ones, and examples.spec.ts has those for databases.
import { AsyncLocalStorage } from 'node:async_hooks';
import { EventEmitter } from 'node:events';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { HealthCheckService, TerminusModule } from '@nestjs/terminus';
import { dns, DurableTask, kubernetes, OnHandoff, ReadOnly, resume, staticPeers } from 'nestjs-swarm';
import { staticQuorumRing, SwarmCluster, SwarmCron, SwarmFeed, SwarmJobs, SwarmMap } from 'nestjs-swarm';
import { SwarmContext, SwarmModule, SwarmRegistry, SwarmState, SwarmTask, SwarmWorker } from 'nestjs-swarm';
import type { SwarmMigration, WorkerContext } from 'nestjs-swarm';
import { createTestWorker } from 'nestjs-swarm/testing';
import { endWith, filter, firstValueFrom, Subject, takeUntil } from 'rxjs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startApp, startCluster, startWorker } from './support/start.js';

const currentUser = new AsyncLocalStorage<string>();
const migrations: SwarmMigration[] = [{ up() {}, down() {} }];
const config = {
  get: (name: string, fallback?: number) => (name === 'REPORTS_CRON' ? '0 4 * * *' : `${fallback}`),
};

@SwarmWorker({ idempotency: { scope: () => currentUser.getStore() } })
class Chat {
  @SwarmState() private history: string[] = [];
  @SwarmState() private ticks = 0;
  @SwarmFeed({ immediate: true }) readonly lines = new Subject<string>();

  @MessagePattern(['new', 'old'])
  say(@Payload('field') line: string) {
    this.history.push(line);
    this.lines.next(line);
  }

  @MessagePattern('tick') tick() {
    return ++this.ticks;
  }
  @MessagePattern('confirm') confirm() {
    return ++this.ticks;
  }
  @ReadOnly() @MessagePattern('recent') recent() {
    return this.history;
  }
  @ReadOnly() @MessagePattern('stats') stats() {
    return { lines: this.history.length };
  }
  @ReadOnly() @MessagePattern('search') search(text: string) {
    return this.history.includes(text);
  }
  @ReadOnly() @MessagePattern('mayRead') mayRead(userId: string) {
    return !this.history.includes(`ban ${userId}`);
  }
  @ReadOnly() @MessagePattern('export') async *export() {
    yield* this.history;
  }
}

async function startRoom() {
  const swarm = (await startCluster([Chat])).app(0).get(SwarmRegistry);
  return { room: swarm.ref('room', Chat), say: (field: string) => swarm.call('room', 'old', { field }) };
}

it('starts a worker with each class option', async () => {
  class Base {
    @SwarmState() total = 0;
  }
  @SwarmWorker({ type: 'Cart' })
  class A extends Base {}
  @SwarmWorker({ type: 'Counter' })
  class B extends Base {}
  @SwarmWorker({ type: 'OldName' })
  class C extends Base {}
  @SwarmWorker({ removedFields: ['coupon'] })
  class D extends Base {}
  @SwarmWorker({ migrations, version: 0 })
  class E extends Base {}
  @SwarmWorker({ idleMs: 60_000, expireAfterMs: 30 * 24 * 3_600_000 })
  class F extends Base {}
  const types = [];
  for (const type of [A, B, C, D, E, F])
    types.push((await startWorker(type, { state: { total: 1 } })).worker.ref.type);
  expect(types).toEqual(['Cart', 'Counter', 'OldName', 'D', 'E', 'F']);
});

it('runs members with options, a reminder, and a map update', async () => {
  const log: unknown[] = [];
  @SwarmWorker()
  class Plan {
    @SwarmState({ name: 'items' }) private lines: string[] = [];
    @SwarmState() readonly map = new SwarmMap<string, object>();
    @SwarmTask({ version: 2 }) readonly changed = new DurableTask(
      async (task) => void log.push(task.version),
    );
    @SwarmTask({ name: 'old' }) readonly renamed = new DurableTask(async () => void log.push('renamed'));

    onWorkerStart(worker: WorkerContext) {
      const renewalDate = new Date(Date.now() + 3_600_000);
      worker.remind('charge', { at: renewalDate }, { cents: 900 });
    }

    @MessagePattern('charge')
    charge(patch: { cents: number }) {
      const [map, key, merge] = [this.map, 'paid', Object.assign];
      map.set(key, { for: [...this.lines] });
      map.update(key, (value) => {
        merge(value, patch);
      });
      this.changed.start();
      this.renamed.start();
    }
  }
  const { worker } = await startWorker(Plan, { state: { items: ['tea'] } });
  await worker.advance(2 * 3_600_000);
  expect((worker.instance as Plan).map.get('paid')).toEqual({ for: ['tea'], cents: 900 });
  expect(log.sort()).toEqual([2, 'renamed']);
});

it('passes start arguments, and runs the hooks of a move', async () => {
  const log: unknown[] = [];
  @SwarmWorker({ prefix: 'device:' })
  class DeviceWorker {
    onWorkerStart(_: WorkerContext, args: { model: string }) {
      log.push(args);
    }
    @OnHandoff('begin') pack() {
      return resume('packed');
    }
    @OnHandoff('end') unpack(state: string) {
      log.push(state);
    }
    @OnHandoff('stay') stay() {}
    @OnHandoff('conflict') merge() {}
    @OnHandoff('die') close() {
      log.push('closed');
    }
    @MessagePattern(['old', 'new']) ping() {}
  }
  @SwarmWorker()
  class DeviceLink {
    @SwarmState() address = {};
    onWorkerStart(_: WorkerContext, address: { host: string; port: number }) {
      this.address = address;
    }
    @OnHandoff('sleep') disconnect() {}
    @MessagePattern('read') read() {
      return this.address;
    }
  }
  const cluster = await startCluster([DeviceWorker, DeviceLink]);
  const [swarm, host, port] = [cluster.app(0).get(SwarmRegistry), 'device.test', 502];
  expect(await swarm.ref('device-7', DeviceLink, { host, port }).call('read')).toEqual({ host, port });
  const lamp = swarm.get(DeviceWorker, 'lamp', { args: { model: 'L1' } }).$ref;
  await lamp.call('ping');
  await cluster.stop(lamp.node === cluster.app(0).get(SwarmCluster).self.id ? 0 : 1);
  await expect.poll(() => log).toEqual(expect.arrayContaining([{ model: 'L1' }, 'packed', 'closed']));
});

it('keeps the default value of a second parameter', async () => {
  @SwarmWorker()
  class Account {
    @MessagePattern() withdraw(cents: number, fee = 0) {
      return cents + fee;
    }
  }
  const { call } = await startWorker(Account);
  expect(await call('withdraw', 5)).toBe(5);
});

it("refunds a task's withdrawal when the task fails", async () => {
  const log: number[] = [];
  @SwarmWorker({ prefix: 'account:' })
  class Account {
    @SwarmState() cents = 100;
    @MessagePattern() withdraw(cents: number) {
      log.push((this.cents -= cents));
    }
    @MessagePattern() refund(cents: number) {
      log.push((this.cents += cents));
    }
  }
  @SwarmWorker()
  class Order {
    @SwarmTask() readonly payment = new DurableTask(async (task, cents: number) => {
      const id = 'ann';
      await task.call(Account, id).withdraw(cents, { compensate: (account) => account.refund(cents) });
      task.fail(new Error('Sold out'));
    });
    @MessagePattern() pay(cents: number) {
      this.payment.start(cents);
    }
  }
  const { worker, call } = await startWorker(Order, { providers: [Account] });
  await call('pay', 30);
  await worker.advance(0);
  expect(log).toEqual([70, 100]);
});

it('applies a call once per idempotency key', async () => {
  const { room } = await startRoom();
  const tick = (idempotencyKey: string) => room.call('tick', undefined, { idempotencyKey });
  const confirm = (idempotencyKey: string) => room.call('confirm', undefined, { idempotencyKey });
  const replies = currentUser.run('ann', async () => [await tick('a'), await tick('a'), await confirm('b')]);
  expect(await replies).toEqual([1, 1, 2]);
});

it('reads a room with a live query, a call, and a stream', async () => {
  const { room, say } = await startRoom();
  const [ref, text, { signal }] = [room, 'hello', new AbortController()];
  expect(await firstValueFrom(room.live('stats'))).toEqual({ lines: 0 });
  await say(text);
  expect(await ref.call('search', text, { signal })).toBe(true);
  const lines = [];
  for await (const line of room.stream('export')) lines.push(line);
  expect(lines).toEqual([text]);
});

it("ends a feed when a user's access is revoked", async () => {
  const { room, say } = await startRoom();
  const [feed, userId] = [room.feed('lines', { snapshot: 'recent' }), 'ann'];
  const items: unknown[] = [];
  feed
    .pipe(takeUntil(room.live('mayRead', userId).pipe(filter((mayRead) => !mayRead))))
    .pipe(endWith({ type: 'done', data: {} }))
    .subscribe((item) => items.push(item));
  await expect.poll(() => items).toMatchObject([{ type: 'snapshot', data: [] }]);
  await say('ban ann');
  await expect.poll(() => items.at(-1)).toEqual({ type: 'done', data: {} });
});

it('boots with the module options, and reports its health', async () => {
  class Reports {
    @SwarmCron('0 3 * * *', { name: 'reports', timeZone: 'UTC' }) send() {}
  }
  const options = { jobs: { reports: { expression: config.get('REPORTS_CRON') } } };
  const { app } = await startApp({
    imports: [SwarmModule.forRoot(options), TerminusModule],
    providers: [Reports],
  });
  await expect.poll(async () => (await app.get(SwarmJobs).list())[0]?.nextAt?.getUTCHours()).toBe(4);
  const readiness = {
    health: app.get(HealthCheckService),
    cluster: app.get(SwarmCluster),
    check() {
      return this.health.check([() => this.cluster.isHealthy()]);
    },
  };
  expect(await readiness.check()).toMatchObject({ status: 'ok' });
});

// Starting these would contact other hosts. test/unit/discovery runs the providers against local servers.
it('accepts the options of a cluster', () => {
  const options = {
    strategy: staticQuorumRing({ size: 2 }),
    node: { port: Number(config.get('SWARM_PORT', 7946)) },
    discovery: [
      dns({ name: 'api' }),
      dns({ name: '_swarm._tcp.api-headless.shop.svc', type: 'SRV' }),
      dns({ name: 'api.shop.local', type: 'SRV' }),
      dns({ name: 'api.service.consul', type: 'SRV' }),
      kubernetes({ service: 'api-headless' }),
      staticPeers(['10.0.0.5:7946', '10.0.0.6:7946']),
      staticPeers({ file: '/etc/swarm/peers' }),
    ],
  };
  expect(SwarmModule.forRoot(options).module).toBe(SwarmModule);
});

it('closes the application and exits on a shutdown message', async () => {
  const { app } = await startApp({ imports: [SwarmModule.forRoot()] });
  const cluster = app.get(SwarmCluster);
  // The real process belongs to the test runner.
  const process = Object.assign(new EventEmitter(), { exit: vi.fn(() => cluster.isHealthy().swarm.status) });
  process.on('message', (message) => message === 'shutdown' && app.close().finally(() => process.exit()));
  process.emit('message', 'shutdown');
  await expect.poll(() => process.exit).toHaveReturnedWith('down');
});

it('runs a test with a state, a caller, and fake timers', async () => {
  @SwarmWorker()
  class Room {
    @SwarmState() lines: string[] = [];
    onWorkerStart(worker: WorkerContext) {
      worker.remind('tick', { at: new Date(Date.now() + 1000) });
    }
    @MessagePattern('tick') tick() {
      this.lines.push('tick');
    }
    @MessagePattern('read') read(@Ctx() ctx: SwarmContext) {
      return [ctx.caller?.id, ...this.lines];
    }
  }
  vi.useFakeTimers({ now: new Date('2030-01-01T12:00Z') });
  onTestFinished(() => void vi.useRealTimers());
  const line = 'hello';
  const room = await createTestWorker(Room, { state: { lines: [line] } });
  onTestFinished(() => room.close());
  const advance = (ms: number) => room.advance(ms);
  await advance(0);
  await advance(5000);
  expect(await room.as({ id: 'ada' }).call('read')).toEqual(['ada', line, 'tick']);
});
