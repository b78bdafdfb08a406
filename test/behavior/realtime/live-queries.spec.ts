// When live queries are evaluated: only between handlers, in time slices, and once for a backlog of writes.
import { performance } from 'node:perf_hooks';
import { setImmediate as nextTick } from 'node:timers/promises';
import { ConflictException, ParseIntPipe, UseGuards } from '@nestjs/common';
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { ReadOnly, SwarmContext, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { memoryStore } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { withTimeStopped } from '../../support/stopped-time.js';
import { startCluster, watch } from '../support/readers.js';

let gate: ReturnType<typeof promiseWithResolvers<void>>;
let isWaiting: boolean;
let evaluations: number;
beforeEach(() => {
  [gate, isWaiting, evaluations] = [promiseWithResolvers<void>(), false, 0];
});

async function ticks(count: number): Promise<void> {
  for (let tick = 0; tick < count; tick++) await nextTick();
}

async function atGate(): Promise<void> {
  isWaiting = true;
  await gate.promise;
}

@SwarmWorker({ mailboxLimit: 100 })
class Bank {
  @SwarmState() from = 100;
  @SwarmState() to = 0;

  @MessagePattern('transfer')
  async transfer() {
    this.from -= 10;
    await ticks(8);
    this.to += 10;
  }

  @MessagePattern('quickTransfer')
  quickTransfer() {
    this.from -= 10;
    this.to += 10;
  }

  @MessagePattern('pipedTransfer')
  pipedTransfer(@Payload(ParseIntPipe) amount: number) {
    this.from -= amount;
    this.to += amount;
  }

  @MessagePattern('gatedTransfer')
  async gatedTransfer(@Payload() how: 'early' | 'late' | 'after a save', @Ctx() ctx: SwarmContext) {
    if (how === 'after a save') {
      this.quickTransfer();
      await ctx.worker.save();
    }
    if (how !== 'late') this.from -= 10;
    await atGate();
    if (how === 'late') this.from -= 10;
    this.to += 10;
  }

  @ReadOnly()
  @MessagePattern('plain')
  plain() {
    evaluations++;
    if (this.from + this.to !== 100) throw new ConflictException('money is missing');
    return this.to;
  }

  @ReadOnly()
  @UseGuards({ canActivate: () => true })
  @MessagePattern('guarded')
  guarded() {
    return this.plain();
  }

  @ReadOnly()
  @UseGuards({ canActivate: () => ticks(4).then(() => true) })
  @MessagePattern('slowlyGuarded')
  slowlyGuarded() {
    return this.plain();
  }

  @ReadOnly()
  @MessagePattern('slow')
  async slow() {
    const { from } = this;
    await ticks(4);
    return from + this.to === 100 ? this.to : 'torn';
  }

  @ReadOnly()
  @MessagePattern('gated')
  async gated() {
    if (this.to === 10) await atGate();
    return this.to;
  }

  @ReadOnly()
  @MessagePattern('failing')
  failing() {
    throw new ConflictException('closed');
  }
}

async function start(options = {}) {
  const test = await startCluster(1, [Bank], options);
  return { ...test, bank: test.registry(0).ref('bank', Bank) };
}

describe.each(['plain', 'guarded', 'slowlyGuarded', 'slow'] as const)('the %s query', (query) => {
  async function subscribed() {
    const { bank } = await start();
    const live = watch<unknown>(bank.live(query));
    await eventually(() => expect(live.items).toEqual([0]));
    return { bank, live };
  }

  it('shows results during a backlog of handlers, but never half of one', async () => {
    const { bank, live } = await subscribed();
    await withTimeStopped(() => Promise.all([1, 2, 3, 4].map(() => bank.call('transfer'))));
    await eventually(() => expect([live.items.at(-1), live.end]).toEqual([40, undefined]));
    expect(live.items).not.toContain('torn');
    expect(live.items).toContain(20);
  });

  it('shows the state at save(), but not what the handler does next', async () => {
    const { bank, live } = await subscribed();
    await withTimeStopped(async () => {
      bank.cast('gatedTransfer', 'after a save');
      await eventually(() => expect([live.items, isWaiting]).toEqual([[0, 10], true]));
    });
    gate.resolve();
    await eventually(() => expect(live.items).toEqual([0, 10, 20]));
  });

  it("starts after a handler that has changed the state, and doesn't wait for one that hasn't", async () => {
    const { bank, swarm } = await start();
    bank.cast('gatedTransfer', 'late');
    const first = watch<unknown>(bank.live(query));
    await eventually(() => expect([first.items, isWaiting]).toEqual([[0], true]));
    first.stop();
    gate.resolve();
    await bank.call('quickTransfer');

    [gate, isWaiting] = [promiseWithResolvers<void>(), false];
    bank.cast('gatedTransfer', 'early');
    await eventually(() => expect([isWaiting, swarm(0).inspect().streams.channels]).toEqual([true, 0]));
    const second = watch<unknown>(bank.live(query));
    await eventually(() => expect(swarm(0).inspect().streams.channels).toBe(1));
    gate.resolve();
    await eventually(() => expect([second.items, second.end]).toEqual([[30], undefined]));
  });
});

describe('a subscriber that arrives in the middle of a handler', () => {
  it('waits for longer than callTimeoutMs', async () => {
    const { bank, swarm } = await start({ callTimeoutMs: 200 });
    const live = await withTimeStopped(async () => {
      bank.cast('gatedTransfer', 'early');
      await eventually(() => expect(isWaiting).toBe(true));
      const seen = watch(bank.live('plain'));
      await eventually(() => expect(swarm(0).inspect().streams.channels).toBe(1));
      await ticks(5);
      return seen;
    });
    await expect(bank.call('quickTransfer', undefined, { timeoutMs: 250 })).rejects.toThrow('timed out');
    gate.resolve();
    await eventually(() => expect([live.items[0], live.end]).toEqual([10, undefined]));
  });

  it("gets the query's error afterward", async () => {
    const { bank, swarm } = await start();
    bank.cast('gatedTransfer', 'early');
    await eventually(() => expect(isWaiting).toBe(true));
    const live = watch(bank.live('failing'));
    await eventually(() => expect(swarm(0).inspect().streams.channels).toBe(1));
    gate.resolve();
    await eventually(() => expect(live.end).toMatchObject({ statusCode: 409 }));
  });
});

it("doesn't make a write wait for a query that is waiting for I/O", async () => {
  const { bank } = await start();
  const live = watch(bank.live('gated'));
  await eventually(() => expect(live.items).toEqual([0]));
  await withTimeStopped(async () => {
    await bank.call('quickTransfer');
    await eventually(() => expect(isWaiting).toBe(true));
    await bank.call('quickTransfer');
  });
  gate.resolve();
  await eventually(() => expect(live.items).toEqual([0, 20]));
});

describe.each(['plain', 'guarded'] as const)('many %s queries', (query) => {
  const QUERIES = 150;

  /**
   * Subscribes with distinct payloads. From then on, each evaluation takes 1 ms. Until then, the clock stands still,
   * because a node that has seen slow ticks makes its slices longer.
   */
  async function subscribed() {
    const startedAt = performance.now();
    const clock = vi.spyOn(performance, 'now').mockReturnValue(startedAt);
    onTestFinished(() => clock.mockRestore());
    const { bank } = await start({ store: memoryStore() });
    const views: Array<ReturnType<typeof watch>> = [];
    // In two groups, because the requests must fit in the mailbox.
    while (views.length < QUERIES) {
      for (let count = 0; count < QUERIES / 2; count++)
        views.push(watch(bank.live(query, views.length as never)));
      await eventually(() => expect(views.every(({ items }) => items.length > 0)).toBe(true));
    }
    evaluations = 0;
    clock.mockImplementation(() => startedAt + evaluations);
    const allShow = (to: number) =>
      eventually(() => expect(views.map(({ items }) => items.at(-1))).toEqual(views.map(() => to)));
    return { bank, allShow };
  }

  it('are evaluated a few at a time', async () => {
    const { bank, allShow } = await subscribed();
    // The reply can take several ticks, whose evaluations must not count as one tick's.
    const reply = bank.call('quickTransfer');
    const perTick: number[] = [];
    for (let before = 0; before < QUERIES; await nextTick()) {
      perTick.push(evaluations - before);
      before = evaluations;
    }
    await Promise.all([reply, allShow(10)]);
    expect(Math.max(...perTick)).toBeLessThanOrEqual(20);
  });

  it.each(['transfer', 'pipedTransfer'] as const)(
    'share their evaluations among calls to %s',
    async (write) => {
      const { bank, allShow } = await subscribed();
      await Promise.all(Array.from({ length: 20 }, () => bank.call(write, '10' as never)));
      await allShow(200);
      expect(evaluations).toBeLessThan(2 * QUERIES);
    },
  );
});
