import { Injectable } from '@nestjs/common';
import { Ctx, EventPattern, MessagePattern } from '@nestjs/microservices';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  ShuttingDownError,
  type StateStore,
  SwarmCluster,
  type SwarmContext,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { memoryStore, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';

@Injectable()
class Bank {
  readonly asked = promiseWithResolvers<void>();
  readonly approved = promiseWithResolvers<void>();
  readonly accounts = new Map<string, Account>();
}

@SwarmWorker()
class Account {
  @SwarmState() balance = 0;

  constructor(
    private readonly bank: Bank,
    private readonly registry: SwarmRegistry,
  ) {}

  @MessagePattern('get')
  get(@Ctx() { worker }: SwarmContext): number {
    this.bank.accounts.set(worker.name, this);
    return this.balance;
  }

  @MessagePattern('deposit')
  deposit(): number {
    return ++this.balance;
  }

  @EventPattern<string>('fee')
  fee(): void {
    this.balance++;
  }

  @MessagePattern('approve')
  async approve(): Promise<number> {
    this.bank.asked.resolve();
    await this.bank.approved.promise;
    return ++this.balance;
  }

  @MessagePattern('transfer')
  async transfer(): Promise<number> {
    await this.approve();
    await this.registry.ref('payee', Account).call('deposit');
    this.registry.ref('fees', Account).cast('fee');
    return this.balance;
  }
}

async function deploy(store: StateStore | undefined, nodes = 1, timeoutMs = 25_000, hosts = nodes) {
  let booted = 0;
  const lines: string[] = [];
  const bank = new Bank();
  const keep = (line: string) => void lines.push(line);
  const cluster = await SwarmTestCluster.create({
    nodes,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot({ ...options, store, drain: { timeoutMs } })],
      providers: booted++ < hosts ? [Account, { provide: Bank, useValue: bank }] : [],
    }),
    logger: { log: keep, warn: keep, error: keep },
  });
  onTestFinished(() => cluster.close());
  const [registry, ...swarms] = [
    cluster.app(nodes - 1).get(SwarmRegistry),
    ...Array.from({ length: nodes }, (_, index) => cluster.app(index).get(SwarmCluster)),
  ] as const;
  return {
    bank,
    health: () => swarms[0]!.isHealthy(),
    account: (name: string) => registry.ref(name, Account),
    stop: () => Promise.all(swarms.slice(0, hosts).map((swarm) => swarm.drain())),
    lossLines: () => lines.filter((line) => line.includes('lost')),
  };
}

async function balancesIn(store: StateStore, names: string[]): Promise<number[]> {
  const { account } = await deploy(store);
  return Promise.all(names.map((name) => account(name).call('get')));
}

it('finishes running and queued messages, and the messages that they send', async () => {
  const store = memoryStore();
  const { bank, account, stop, health, lossLines } = await deploy(store);
  const replies = Promise.all([account('payer').call('transfer'), account('payer').call('deposit')]);
  await bank.asked.promise;
  const stopped = stop();
  await eventually(() => expect(account('other').call('get')).rejects.toBeInstanceOf(ShuttingDownError));
  expect(health()).toMatchObject({ swarm: { status: 'down' } });
  bank.approved.resolve();
  expect(await replies).toEqual([1, 2]);
  await stopped;
  expect(lossLines()).toEqual([]);
  expect(await balancesIn(store, ['payer', 'payee', 'fees'])).toEqual([2, 1, 1]);
});

it("finishes the calls of a node that doesn't provide the class", async () => {
  const store = memoryStore();
  const { bank, account, stop } = await deploy(store, 2, 25_000, 1);
  for (const name of ['payer', 'other']) await account(name).call('get');
  const replies = Promise.all([account('payer').call('transfer'), account('payer').call('deposit')]);
  // The link is ordered, so both calls have arrived by the time this one returns.
  await account('other').call('get');
  const stopped = stop();
  // A later call waits for another host.
  await eventually(() =>
    expect(account('other').call('get', undefined, { timeoutMs: 100 })).rejects.toThrow('timed out'),
  );
  bank.approved.resolve();
  expect(await replies).toEqual([1, 2]);
  await stopped;
  expect(await balancesIn(store, ['payer', 'payee', 'fees'])).toEqual([2, 1, 1]);
});

it.each([1, 3])('saves changes made outside of handlers when all %i node(s) stop', async (nodes) => {
  const store = memoryStore();
  const { bank, account, stop, lossLines } = await deploy(store, nodes);
  const names = Array.from({ length: 12 }, (_, index) => `account-${index}`);
  for (const name of names) await account(name).call('get');
  for (const instance of bank.accounts.values()) instance.balance = 7;
  await stop();
  expect(lossLines()).toEqual([]);
  expect(await balancesIn(store, names)).toEqual(names.map(() => 7));
});

it('finishes a running call without a store, and logs that the state is lost', async () => {
  const { bank, account, stop, lossLines } = await deploy(undefined);
  const reply = account('payer').call('approve');
  await bank.asked.promise;
  const stopped = stop();
  setImmediate(bank.approved.resolve);
  expect(await reply).toBe(1);
  await stopped;
  expect(lossLines()).toEqual([expect.stringContaining('1 worker(s), so their state is lost')]);
});

it('stops at its deadline if the store is down, and logs what it could not save', async () => {
  const store = memoryStore();
  const { bank, account, stop, lossLines } = await deploy(store, 1, 300);
  await account('payer').call('get');
  vi.spyOn(store as StoreBackend, 'save').mockRejectedValue(new Error('connection refused'));
  bank.accounts.get('payer')!.balance = 7;
  await stop();
  expect(lossLines()).toEqual([
    expect.stringMatching(/latest changes reached the store, so those changes may be lost: "payer"/),
  ]);
});
