// What the caller learns from a failed call: where it was awaited, and the fields of the handler's error.
import { ConflictException, HttpException, Module } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  CallTimeoutError,
  RemoteError,
  SwarmCluster,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
  UnknownPatternError,
  UnserializableError,
  WorkerNotFoundError,
  WorkerStartError,
} from '../../../lib/index.js';
import { encodeFailure } from '../../../lib/gateway/failures.js';
import { SwarmTestCluster } from '../../../lib/testing/index.js';

const FIELDS = {
  balance: 5n,
  account: 'DE-1234',
  isFrozen: false,
  limit: null,
  statusCode: 418,
  expose: true,
};

@SwarmWorker()
class Account {
  @SwarmState() cents = 0;

  constructor(private readonly swarm: SwarmRegistry) {}

  @MessagePattern()
  withdraw() {
    throw Object.assign(new RangeError('not enough'), FIELDS, { request: {}, page: 'x'.repeat(4_001) });
  }

  @MessagePattern()
  refuse() {
    throw new ConflictException();
  }

  @MessagePattern()
  async slow() {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }

  @MessagePattern()
  forward(name: string): Promise<void> {
    return this.swarm.existing(name, Account).call('withdraw');
  }
}

@SwarmWorker()
class Broken extends Account {
  onWorkerStart() {
    throw new Error('no power');
  }
}

let cluster: SwarmTestCluster;
let swarm: SwarmRegistry;

beforeAll(async () => {
  cluster = await SwarmTestCluster.create({
    nodes: 2,
    logger: false,
    module(options) {
      @Module({ imports: [SwarmModule.forRoot(options)], providers: [Account, Broken] })
      class AppModule {}
      return AppModule;
    },
  });
  swarm = cluster.app(0).get(SwarmRegistry);
});
afterAll(() => cluster.close());

/** Returns a name that the node owns. */
function nameOn(node: number, prefix: string): string {
  const owner = cluster.app(node).get(SwarmCluster);
  const names = Array.from({ length: 100 }, (_, index) => `${prefix}:${index}`);
  return names.find((name) => owner.ownerOf(name, Account) === owner.self.id)!;
}

async function failureOf<E = Error>(call: () => Promise<unknown>): Promise<E> {
  try {
    await call();
  } catch (error) {
    return error as E;
  }
  throw new Error('the call succeeded');
}

describe.each([
  ['on this node', 0],
  ['on another node', 1],
])('a call to a worker %s', (_, node) => {
  const account = () => swarm.ref(nameOn(node, 'account'), 'Account');

  it.each<[string, abstract new (...args: never[]) => Error, () => Promise<unknown>]>([
    ["a handler's error", RemoteError, () => account().call('withdraw')],
    ['an HttpException', ConflictException, () => account().call('refuse')],
    ['an unknown handler', UnknownPatternError, () => account().call('nothing')],
    ['an unknown name', WorkerNotFoundError, () => swarm.call(nameOn(node, 'nobody'), 'withdraw')],
    ['a timeout', CallTimeoutError, () => account().call('slow', undefined, { timeoutMs: 10 })],
    ['an invalid payload', UnserializableError, () => account().call('withdraw', { a: [{ b: () => 1 }] })],
    [
      'a call with a signal',
      RemoteError,
      () => account().call('withdraw', 1, { signal: new AbortController().signal }),
    ],
    ['a call with a key', RemoteError, () => account().call('withdraw', 1, { idempotencyKey: 'a' })],
    ["a user's call", RemoteError, () => account().as({ id: 'ada' }).call('withdraw')],
    ['a stream', RemoteError, () => account().stream('withdraw')[Symbol.asyncIterator]().next()],
  ])('has the awaiting function in the stack of %s', async (_title, Class, call) => {
    const error = await failureOf(async function checkOut() {
      await call();
    });
    expect(error).toBeInstanceOf(Class);
    expect(error.stack).toContain(error.message);
    expect(error.stack).toMatch(/checkOut .*call-errors\.spec\.ts:\d+/);
  });

  it('gives each call its own stack if one error fails both', async () => {
    const broken = swarm.ref(nameOn(node, 'broken'), Broken);
    const [first, second] = await Promise.all([
      failureOf(async function firstCaller() {
        await broken.call('withdraw');
      }),
      failureOf(async function secondCaller() {
        await broken.call('withdraw');
      }),
    ]);
    expect(first).toBeInstanceOf(WorkerStartError);
    expect(first.cause).toMatchObject({ message: 'no power' });
    expect([first.stack, second.stack]).toEqual([
      expect.stringContaining('firstCaller'),
      expect.stringContaining('secondCaller'),
    ]);
  });

  it("keeps the primitive fields of a handler's error, also through another worker and for a repeated key", async () => {
    const other = swarm.ref(nameOn(1 - node, 'other'), Account);
    await other.call('slow');
    const keyed = () => account().call('withdraw', 1, { idempotencyKey: 'b' });
    for (const call of [
      () => account().call('withdraw'),
      () => account().call('forward', other.name),
      keyed,
      keyed,
    ])
      expect((await failureOf<RemoteError>(call)).fields).toEqual(FIELDS);
  });

  it('keeps those fields from HTTP clients and browsers', async () => {
    const error = await failureOf(() => account().call('withdraw'));
    expect(error).toMatchObject({ statusCode: 500, expose: false });
    expect(JSON.stringify(error) + encodeFailure(error)).not.toContain(FIELDS.account);
  });

  it("doesn't pass a nested call's 404 on as the handler's own", async () => {
    const error = await failureOf(() => account().call('forward', 'nobody'));
    expect(error).toMatchObject({ status: 500 });
    expect(error).not.toBeInstanceOf(HttpException);
  });
});
