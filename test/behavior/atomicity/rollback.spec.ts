import { setImmediate as nextTick } from 'node:timers/promises';
import { Inject, UseFilters } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { of, Subject } from 'rxjs';
import { expect, it, onTestFinished } from 'vitest';
import {
  DurableTask,
  type SwarmContext,
  SwarmFeed,
  SwarmList,
  SwarmModule,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import { createTestWorker, SwarmTestCluster } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { decline, startBank } from '../data/support/bank.js';

@SwarmWorker()
class Wallet {
  @SwarmState() total = 0;
  @SwarmState() readonly lines = new SwarmList<number>();
  @SwarmState() effects: number[] = [];
  @SwarmFeed() readonly events = new Subject<number>();
  @SwarmTask() readonly mail = new DurableTask((task, cents: number) =>
    task.update('note', () => this.note(cents)),
  );

  constructor(@Inject(SwarmRegistry) private readonly swarm: SwarmRegistry) {}

  /** Declines 0 before it has changed anything, and a negative amount afterward. */
  @MessagePattern('pay')
  pay(@Payload() cents: number, @Ctx() ctx: SwarmContext): void {
    if (cents === 0) decline();
    this.total += cents;
    this.lines.push(cents);
    this.events.next(cents);
    this.mail.start(cents);
    ctx.worker.remind('note', { inMs: 0, key: String(cents) }, cents);
    this.swarm.cast(ctx.worker.name, 'note', cents);
    if (cents < 0) decline();
  }

  @UseFilters({ catch: () => of('filtered') })
  @MessagePattern('filtered')
  filtered(@Payload() cents: number, @Ctx() ctx: SwarmContext): void {
    this.pay(cents, ctx);
  }

  @MessagePattern('note')
  note(@Payload() cents: number): void {
    this.effects.push(cents);
  }

  @MessagePattern('read')
  read(): unknown[] {
    return [this.total, this.lines.slice(), this.effects.toSorted()];
  }
}

async function startWallet() {
  const cluster = await SwarmTestCluster.create({
    nodes: 1,
    module: (options) => ({
      module: class {},
      imports: [SwarmModule.forRoot(options)],
      providers: [Wallet],
    }),
  });
  onTestFinished(() => cluster.close());
  const wallet = cluster.app(0).get(SwarmRegistry).ref('wallet', Wallet);
  return { wallet, read: () => cluster.advance(1, { timeoutMs: 20_000 }).then(() => wallet.call('read')) };
}

it('undoes everything that a handler did, and nothing of its neighbors', async () => {
  const { wallet, read } = await startWallet();
  await Promise.allSettled([1, -1, 2, -2].map((cents) => wallet.call('pay', cents)));
  expect(await read()).toEqual([3, [1, 2], [1, 1, 1, 2, 2, 2]]);
});

it('leaves the idempotency key unused, even if a filter replies', async () => {
  const { wallet, read } = await startWallet();
  const options = { idempotencyKey: 'k' };
  await expect(wallet.call('pay', -1, options)).rejects.toThrow('declined');
  expect(await wallet.call('filtered', -2, options)).toBe('filtered');
  await wallet.call('pay', 3, options);
  expect(await read()).toEqual([3, [3], [3, 3, 3]]);
});

it('sends subscribers a new snapshot only if it has undone something', async () => {
  const { wallet } = await startWallet();
  const seen: string[] = [];
  const subscription = wallet.feed('events').subscribe(({ type }) => seen.push(type));
  await eventually(() => expect(seen).toEqual(['snapshot']));
  await Promise.allSettled([wallet.call('pay', 0), wallet.call('pay', 1)]);
  await eventually(() => expect(seen).toEqual(['snapshot', 'event']));
  await Promise.allSettled([wallet.call('pay', -1)]);
  await eventually(() => expect(seen).toEqual(['snapshot', 'event', 'snapshot']));
  subscription.unsubscribe();
});

it('holds the cast of a handler that awaits for the first time', async () => {
  const { run, swarm, advance, creditsOf } = await startBank();
  await advance();
  let calls = 0;
  const code = async () => {
    swarm.cast('a', 'credit', 1);
    for (let tick = 0; tick < 3; tick++) await nextTick();
    decline();
  };
  await Promise.allSettled([1, 2].map(() => run(() => ++calls === 2 && code())));
  await advance();
  expect([calls, await creditsOf('a')]).toEqual([2, []]);
});

it('returns to the last save(), whatever was thrown', async () => {
  const { run, creditsOf, kit } = await startBank();
  const failed = run(async ({ credits }, worker) => {
    credits.push(1);
    await worker.save();
    credits.push(2);
    throw undefined as unknown as Error;
  });
  await expect(failed).rejects.toBeInstanceOf(Error);
  await kit.restart();
  expect(await creditsOf('a')).toEqual([1]);
});

it("keeps other code's save() from committing half of a handler", async () => {
  const { run, creditsOf } = await startBank();
  let suspended: { worker: WorkerContext; resume(value?: unknown): void } | undefined;
  const failed = run(({ credits }, worker) => {
    credits.push(1);
    return new Promise((resume) => (suspended = { worker, resume })).then(decline);
  });
  await eventually(() => expect(suspended).toBeDefined());
  let isSettled = false;
  void suspended!.worker.save().finally(() => (isSettled = true));
  suspended!.resume();
  await expect(failed).rejects.toThrow('declined');
  expect([await creditsOf('a'), isSettled]).toEqual([[], false]);
});

it('warns once about a pack() whose output varies', async () => {
  let nonce = 0;
  @SwarmWorker()
  class Vault {
    @SwarmState({ pack: String, unpack: Number }) steady = 1;
    @SwarmState({
      pack: (all: string[]) => all.map((one) => `${nonce++} ${one}`),
      unpack: (all: string[]) => all,
    })
    secrets: string[] = [];
    @MessagePattern('add') add(): void {
      this.secrets.push('secret');
    }
  }
  const warnings: unknown[] = [];
  const vault = await createTestWorker(Vault, {
    logger: { log() {}, error() {}, warn: (text) => warnings.push(text) },
  });
  onTestFinished(() => vault.close());
  for (let count = 0; count < 20; count++) await vault.ref.call('add');
  expect(warnings).toEqual([expect.stringContaining('Vault.secrets: pack() returns different data')]);
});

it('replaces a field that a collection has frozen', async () => {
  const { run } = await startBank();
  const failed = run((a) => (a.notes.set('order', { credits: a.credits } as never), decline()));
  await expect(failed).rejects.toThrow('declined');
  expect(await run((a) => a.credits.push(1))).toBe(1);
});
