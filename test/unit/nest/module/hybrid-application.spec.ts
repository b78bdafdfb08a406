import type { AddressInfo, Server } from 'node:net';
import {
  Controller,
  Inject,
  type INestApplication,
  Module,
  Scope,
  type Type,
  UseGuards,
  UseInterceptors,
  type CallHandler,
} from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import {
  ClientProxyFactory,
  EventPattern,
  MessagePattern,
  RpcException,
  Transport,
} from '@nestjs/microservices';
import { Test } from '@nestjs/testing';
import { defer, firstValueFrom, from, switchMap, timer, toArray } from 'rxjs';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  NotStartedError,
  RemoteError,
  SwarmGroups,
  SwarmModule,
  SwarmRegistry,
  SwarmWorker,
} from '../../../../lib/index.js';
import { KernelNode } from '../../../../lib/kernel/assembly/kernel-node.js';
import { NodeLogger } from '../../../../lib/nest/monitoring/node-logger.js';
import { EarlyOperations } from '../../../../lib/nest/services/early-operations.js';

class Refusal extends RpcException {}

const ERRORS = {
  text: () => new RpcException('no funds'),
  object: () => new RpcException({ code: 5, message: 'no such meter' }),
  subclass: () => new Refusal({ code: 9 }),
  other: () => new Error('a secret'),
};
type Kind = keyof typeof ERRORS;

@SwarmWorker()
class Meter {
  private readonly values: unknown[] = [];

  onWorkerStart(_: unknown, values: unknown[] = []): void {
    this.values.push(...values);
  }

  @MessagePattern('add')
  add(value: unknown): unknown[] {
    this.values.push(value);
    return this.values;
  }

  @MessagePattern('all')
  all() {
    return from(this.values);
  }

  @MessagePattern('fail')
  fail(kind: Kind): void {
    throw ERRORS[kind]();
  }
}

class MeterGuard {
  constructor(@Inject(SwarmRegistry) private readonly swarm: SwarmRegistry) {}

  async canActivate(): Promise<boolean> {
    return Boolean(await this.swarm.ref('guard', Meter).call('add', 1));
  }
}

@Controller({ scope: Scope.REQUEST })
class Reports {
  constructor(private readonly swarm: SwarmRegistry) {}

  @MessagePattern('observable')
  observable() {
    return timer(0).pipe(switchMap(() => this.swarm.ref('observable', Meter).call('add', 1)));
  }

  @UseInterceptors({ intercept: (_: unknown, next: CallHandler) => next.handle() })
  @MessagePattern('intercepted')
  intercepted() {
    return defer(() => this.swarm.ref('intercepted', Meter).call('add', 1));
  }

  @UseGuards(MeterGuard)
  @MessagePattern('guarded')
  guarded() {
    return [1];
  }
}

@Controller()
class Readings {
  received = 0;
  work?: () => void;

  constructor(private readonly swarm: SwarmRegistry) {}

  @EventPattern('reading')
  async record(value: number): Promise<void> {
    this.received++;
    await this.swarm.ref('meter', Meter).call('add', value);
  }

  @EventPattern<string>('work')
  runWork(): void {
    this.work?.();
  }

  @MessagePattern('controller')
  failHere(kind: Kind): void {
    throw ERRORS[kind]();
  }

  @MessagePattern('worker')
  failInWorker(kind: Kind): Promise<void> {
    return this.swarm.ref('meter', Meter).call('fail', kind);
  }
}

/** Starts the microservice, but not the application. */
async function hybrid(onModuleInit?: () => Promise<unknown>, callTimeoutMs = 60_000) {
  @Module({
    imports: [SwarmModule.forRoot({ cluster: 'hybrid', discovery: [], callTimeoutMs })],
    controllers: [Readings, Reports],
    providers: [Meter, { provide: 'hook', useValue: { onModuleInit } }],
  })
  class AppModule {}
  return connect(await NestFactory.create(AppModule, { logger: false }));
}

async function connect(app: INestApplication) {
  const host = '127.0.0.1';
  const service = app.connectMicroservice({ transport: Transport.TCP, options: { host, port: 0 } });
  await app.startAllMicroservices();
  const { port } = service.unwrap<Server>().address() as AddressInfo;
  const client = ClientProxyFactory.create({ transport: Transport.TCP, options: { host, port } });
  onTestFinished(async () => {
    await client.close();
    await app.close();
  });
  /** Runs a function in a message handler, and doesn't await its result. */
  const inHandler = <T>(work: () => T) =>
    new Promise<{ result: T }>((resolve) => {
      app.get(Readings).work = () => resolve({ result: work() });
      client.emit('work', 0);
    });
  return { app, client, inHandler, meter: app.get(SwarmRegistry).ref('meter', Meter) };
}

it('delivers the events that arrive before the bootstrap', async () => {
  const { app, client, meter } = await hybrid();
  for (const value of [1, 2, 3]) await firstValueFrom(client.emit('reading', value));
  await expect.poll(() => app.get(Readings).received, { timeout: 20_000 }).toBe(3);
  await app.init();
  expect(await meter.call('add', 4)).toEqual([1, 2, 3, 4]);
});

it('sends early casts and calls in order, with their payloads as they were', async () => {
  const { app, meter, inHandler } = await hybrid();
  const reading = { value: 1 };
  const { result: reply } = await inHandler(() => {
    meter.cast('add', reading);
    reading.value++;
    return meter.call('add', reading);
  });
  reading.value++;
  await app.init();
  expect(await reply).toEqual([{ value: 1 }, { value: 2 }]);
});

it('sends early calls with their keys as they were', async () => {
  const { app, meter, inHandler } = await hybrid();
  const options = {};
  const { result: replies } = await inHandler(() =>
    ['a', 'b'].map((idempotencyKey) => meter.call('add', 5, Object.assign(options, { idempotencyKey }))),
  );
  await app.init();
  expect(await Promise.all(replies)).toEqual([[5], [5, 5]]);
});

it('starts workers with their early arguments as they were', async () => {
  const { app, inHandler } = await hybrid();
  const swarm = app.get(SwarmRegistry);
  const args = [1];
  const { result: replies } = await inHandler(() => [
    swarm.register('a', Meter, args).then((ref) => ref.call('add', 2)),
    swarm.registerOrGet('b', Meter, args).then((ref) => ref.call('add', 2)),
    swarm.ref('c', Meter, args).call('add', 2),
  ]);
  args.pop();
  await app.init();
  for (const reply of replies) expect(await reply).toEqual([1, 2]);
});

it('sends an early group call with its payload as it was', async () => {
  const multiCall = vi.spyOn(KernelNode.prototype, 'multiCall');
  onTestFinished(() => multiCall.mockRestore());
  const { app, inHandler } = await hybrid();
  const payload = [1];
  const { result: replies } = await inHandler(() => app.get(SwarmGroups).multiCall('meters', 'add', payload));
  payload.pop();
  await Promise.all([app.init(), replies]);
  expect(multiCall.mock.calls.map(([, { data }]) => data)).toEqual([[1]]);
});

it('holds back registrations and publishes', async () => {
  const publish = vi.spyOn(KernelNode.prototype, 'publish');
  onTestFinished(() => publish.mockRestore());
  const { app, inHandler } = await hybrid();
  const { result: registered } = await inHandler(() => app.get(SwarmRegistry).register('other', Meter));
  await inHandler(() => app.get(SwarmGroups).publish('meters', 'add', 1));
  await app.init();
  expect((await registered).name).toBe('other');
  expect(publish.mock.calls.map((args) => args.slice(0, 3))).toEqual([['meters', 'add', 1]]);
});

it.each<[string, (call: () => Promise<unknown>) => Promise<unknown>]>([
  ['directly', (call) => call()],
  ['in a callback', (call) => new Promise((resolve) => setImmediate(() => resolve(call())))],
  ['in an operator', (call) => firstValueFrom(timer(0).pipe(switchMap(call)))],
])('immediately rejects a call that a hook makes %s, but keeps the backlog', async (_, run) => {
  const { app, meter, inHandler } = await hybrid((): Promise<void> =>
    expect(run(() => meter.call('add', 1))).rejects.toThrow(NotStartedError),
  );
  const { result: reply } = await inHandler(() => meter.call('add', 2));
  await app.init();
  expect([await reply, await meter.call('add', 3)]).toEqual([[2], [2, 3]]);
});

it("keeps a handler's call waiting beyond its timeout, but rejects one from main.ts", async () => {
  const call = vi.spyOn(KernelNode.prototype, 'call').mockResolvedValue('sent');
  const warn = vi.spyOn(NodeLogger.prototype, 'warn');
  onTestFinished(() => void vi.restoreAllMocks());
  const { app, meter, inHandler } = await hybrid(undefined, 1);
  const { result: reply } = await inHandler(() => meter.call('add', 1));
  await expect(meter.call('add', 2)).rejects.toThrow(NotStartedError);
  await expect.poll(() => String(warn.mock.calls)).toContain('waiting for the swarm to start');
  await app.init();
  expect([await reply, call.mock.calls.length]).toEqual(['sent', 1]);
});

it.each(['observable', 'intercepted', 'guarded'])(
  'holds back the call of the %s handler',
  async (pattern) => {
    const run = vi.spyOn(EarlyOperations.prototype, 'run');
    onTestFinished(() => run.mockRestore());
    const { app, client } = await hybrid();
    const reply = firstValueFrom(client.send(pattern, 0));
    await expect.poll(() => run.mock.calls, { timeout: 20_000 }).toHaveLength(1);
    await app.init();
    expect(await reply).toEqual([1]);
  },
);

it("holds back a user's call and a stream", async () => {
  const { app, meter, inHandler } = await hybrid();
  const { result: reply } = await inHandler(() => meter.as({ id: 'ada' }).call('add', 1));
  const { result: items } = await inHandler(() => firstValueFrom(meter.stream('all').pipe(toArray())));
  await app.init();
  expect([await reply, await items]).toEqual([[1], [1]]);
});

it('never sends a call or a stream that was canceled while it waited', async () => {
  const { app, meter, inHandler } = await hybrid();
  const { result: reply } = await inHandler(() => {
    app.get(SwarmRegistry).ref('meter', 'Meter').stream('add', 1).subscribe().unsubscribe();
    return meter.call('add', 2, { signal: AbortSignal.timeout(1) });
  });
  await expect(reply).rejects.toThrow(/timeout/);
  await app.init();
  expect(await meter.call('add', 3)).toEqual([3]);
});

it('rejects a waiting call if the application closes instead', async () => {
  const { app, meter, inHandler } = await hybrid();
  const { result: reply } = await inHandler(() => meter.call('add', 1));
  await Promise.all([expect(reply).rejects.toThrow(NotStartedError), app.close()]);
});

it.each<[string, (module: Type) => Promise<{ init(): Promise<unknown>; close(): Promise<void> }>]>([
  ['a microservice', (module) => NestFactory.createMicroservice(module, { logger: false })],
  ['an application context', (module) => NestFactory.createApplicationContext(module, { logger: false })],
])("rejects a hook's call immediately in %s, which gets no early messages", async (_, create) => {
  let outcome: unknown;
  const hookOf = (swarm: SwarmRegistry) => ({
    async onModuleInit() {
      const call = () => swarm.ref('meter', Meter).call('add', 1);
      outcome = await firstValueFrom(timer(0).pipe(switchMap(call))).catch((error: unknown) => error);
    },
  });
  @Module({
    imports: [SwarmModule.forRoot({ cluster: 'hybrid', discovery: [] })],
    controllers: [Readings],
    providers: [Meter, { provide: 'hook', inject: [SwarmRegistry], useFactory: hookOf }],
  })
  class AppModule {}
  const app = await create(AppModule);
  onTestFinished(() => app.close());
  await app.init();
  expect(outcome).toBeInstanceOf(NotStartedError);
});

it("holds back a call in a testing module's hybrid application", async () => {
  const module = await Test.createTestingModule({
    imports: [SwarmModule.forRoot({ cluster: 'hybrid', discovery: [] })],
    controllers: [Readings],
    providers: [Meter],
  }).compile();
  const { app, meter, inHandler } = await connect(module.createNestApplication({ logger: false }));
  const { result: reply } = await inHandler(() => meter.call('add', 1));
  await app.init();
  expect(await reply).toEqual([1]);
});

it("gives a client a worker's error as it would a controller's", async () => {
  const { app, client, meter } = await hybrid();
  await app.init();
  for (const kind of Object.keys(ERRORS) as Kind[]) {
    const errorOf = (where: string) =>
      firstValueFrom(client.send(where, kind)).catch((error: unknown) => error);
    expect(await errorOf('worker')).toEqual(await errorOf('controller'));
    await expect(meter.call('fail', kind)).rejects.toBeInstanceOf(RemoteError);
  }
});
