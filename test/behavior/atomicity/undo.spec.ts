// A failed message is undone in the same instance, unless it may also have changed an unmarked field or a timer.
import { AsyncResource } from 'node:async_hooks';
import { PassThrough } from 'node:stream';
import { setImmediate as nextTick } from 'node:timers/promises';
import { Inject, Injectable, Logger, Scope } from '@nestjs/common';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import { describe, expect, it, onTestFinished } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import {
  DurableTask,
  ReadOnly,
  StepFailedError,
  type StepContext,
  type SwarmContext,
  SwarmMap,
  SwarmRegistry,
  SwarmState,
  SwarmTask,
  SwarmWorker,
  type WorkerContext,
} from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';
import { decline } from '../data/support/bank.js';

// oxlint-disable-next-line typescript/no-explicit-any -- Each test adds unmarked fields of its own.
type Fields = Shop & Record<PropertyKey, any>;
type Code = (shop: Fields, worker: WorkerContext) => unknown;
const KEY = Symbol('key');
let script: { start: Code; run: Code; undo: Code; step: (context: StepContext) => unknown; starts: number };

@Injectable()
class Mailer {
  readonly sent: string[] = [];
}

@Injectable({ scope: Scope.TRANSIENT })
class Audit {
  readonly lines: string[] = [];
}

@SwarmWorker()
class Shop {
  @SwarmState() seats = [{ id: 'a', sold: 0 }];
  @SwarmState() bytes = Buffer.from([1]);
  @SwarmState() status = 'new';
  @SwarmState() readonly orders = new SwarmMap<string, { sold: number }>();
  @SwarmTask() readonly payment = new DurableTask(async (task) => {
    const paying = task.step('pay', (context) => script.step(context), { attempts: 1 });
    const status = await paying.then(
      () => 'paid',
      (error: unknown) => (error instanceof StepFailedError ? 'declined' : Promise.reject(error)),
    );
    await task.update('end', () => void (this.status = status));
  });
  @Inject(Mailer) readonly mailer!: Mailer;
  @Inject(SwarmRegistry) readonly swarm!: SwarmRegistry;

  onWorkerStart(worker: WorkerContext): void {
    script.starts++;
    script.start(this as Fields, worker);
  }

  @MessagePattern()
  run(@Ctx() { worker }: SwarmContext): unknown {
    return script.run(this as Fields, worker);
  }

  @MessagePattern()
  sell(): number {
    return ++this.seats[0]!.sold;
  }
}

@SwarmWorker()
class HookedShop extends Shop {
  onWorkerUndo(): unknown {
    return script.undo(this as never, undefined as never);
  }
}

@SwarmWorker()
class AuditedShop extends Shop {
  @Inject(Audit) readonly audit!: Audit;
}

async function open(start: Code = () => {}, type: typeof Shop = Shop) {
  script = { start, run() {}, undo() {}, step() {}, starts: 0 };
  const logs: string[] = [];
  const note = (text: unknown) => void logs.push(String(text));
  const logger = { log() {}, warn: note, error: note };
  const kit = await createTestWorker(type, { name: 'shop', providers: [Mailer, Audit], logger });
  onTestFinished(() => kit.close());
  const run = (code: Code) => ((script.run = code), kit.ref.call('run'));
  /** Fails a message that changes the state, and then runs `more`. Resolves to the reasons for restarts so far. */
  const refuse = async (more: Code = () => {}) => {
    const refused = run((shop, worker) => {
      shop.seats[0]!.sold += 100;
      shop.seats.push({ id: 'b', sold: 1 });
      more(shop, worker);
      decline();
    });
    await expect(refused).rejects.toThrow('declined');
    expect(await run(({ seats }) => seats.filter(({ id, sold }) => id !== 'a' || sold >= 100))).toEqual([]);
    return logs.filter((line) => line.includes('is restarting')).join();
  };
  return { kit, run, refuse, logs };
}

describe('keeps the instance', () => {
  it.each<[string, Code]>([
    ['settings', (shop) => (shop.lot = { title: 'vase', closesAt: new Date(), tags: new Set([/a/]) })],
    ['a logger', (shop) => (shop.logger = new Logger('Shop'))],
    ['a stream', (shop) => (shop.socket = new PassThrough())],
    ['a key', (shop) => (shop.key = Buffer.alloc(32))],
    ['its context and signal', (shop, worker) => (shop.own = [worker, worker.signal])],
    ['a ref', (shop) => (shop.peer = shop.swarm.ref('other', Shop))],
    ["a timer's handle", (shop, worker) => (shop.timer = worker.setInterval(() => {}, 60_000))],
    ['almost 1,000 values', (shop) => (shop.list = Array.from({ length: 990 }, (_, index) => index))],
  ])('if an unmarked field has %s', async (_, start) => {
    const { refuse } = await open(start);
    expect([await refuse(), script.starts]).toEqual(['', 1]);
  });

  it('if the message has only changed providers, one of which is transient', async () => {
    const { refuse } = await open(undefined, AuditedShop);
    expect(await refuse((shop) => [shop.mailer.sent.push('b'), shop.audit.lines.push('b')])).toBe('');
  });

  it('if the message has canceled the timer that it had set', async () => {
    const { refuse } = await open();
    expect(await refuse((_, worker) => worker.setTimeout(() => {}, 10).cancel())).toBe('');
  });

  it("and the state's objects, to which an index or a closure refers", async () => {
    let sell!: () => number;
    const { kit, run, refuse } = await open((shop) => {
      const [seat] = shop.seats;
      sell = () => ++seat!.sold;
      shop.byId = new Map([['a', seat]]);
    });
    expect(await refuse((shop) => (shop.seats = []))).toBe('');
    await run((shop) => [sell(), shop.byId.get('a').sold++]);
    await kit.restart();
    expect(await kit.ref.call('sell')).toBe(3);
  });

  it("and the state's objects, if the message has only replaced them by equal ones", async () => {
    const { kit, run } = await open((shop) => (shop.byId = new Map([['a', shop.seats[0]]])));
    await expect(
      run((shop) => [(shop.seats = shop.seats.map((seat) => ({ ...seat }))), decline()]),
    ).rejects.toThrow();
    await run((shop) => shop.byId.get('a').sold++);
    expect([await kit.ref.call('sell'), script.starts]).toEqual([2, 1]);
  });

  it('and its timers', async () => {
    const { kit, run, refuse } = await open();
    await run((shop, worker) => void worker.setTimeout(() => shop.sell(), 2_000));
    await kit.advance(1_500);
    await refuse();
    await kit.advance(600);
    expect(await kit.ref.call('sell')).toBe(2);
  });
});

describe('restarts, and names the reason,', () => {
  const field = 'the unmarked field "extra"';
  it.each<[string, Code, Code, string]>([
    ['an index has changed', (shop) => (shop.extra = new Set('a')), (shop) => shop.extra.add('b'), field],
    ['its only entry is gone', (shop) => (shop.extra = { a: 1 }), (shop) => delete shop.extra.a, field],
    [
      'a value has moved',
      (shop) => (shop.extra = [[1], []]),
      ({ extra }) => extra[1].push(extra[0].pop()),
      field,
    ],
    ['a field is new', () => {}, (shop) => (shop.extra = 1), field],
    ['a field is gone', (shop) => (shop.extra = 1), (shop) => delete shop.extra, field],
    ['a symbol has changed', (shop) => (shop[KEY] = 1), (shop) => shop[KEY]++, '"Symbol(key)"'],
    ['a field has a class instance', (shop) => (shop.extra = new URL('a:b')), () => {}, field],
    ['a field is too large', (shop) => (shop.extra = Array(1_000).fill(0)), () => {}, field],
    ['a field has a cycle', (shop) => ((shop.extra = {}), (shop.extra.self = shop.extra)), () => {}, field],
    ['a field has a Node.js timer', (shop) => (shop.extra = setTimeout(() => {}, 1)), () => {}, field],
    ['a timer was set', () => {}, (_, worker) => worker.setTimeout(() => {}, 10), 'a timer'],
    [
      'a timer was replaced',
      (shop, worker) => (shop.extra = worker.setTimeout(() => {}, 60_000)),
      (shop, worker) => [shop.extra.cancel(), worker.setTimeout(() => {}, 10)],
      'a timer',
    ],
    ['bytes have changed', () => {}, (shop) => shop.bytes.fill(2), 'bytes'],
    ['a collection has frozen an object', () => {}, (shop) => shop.orders.set('a', shop.seats[0]!), 'frozen'],
  ])('if %s', async (_, start, more, reason) => {
    const { kit, refuse } = await open(start);
    expect([await refuse(more), script.starts]).toEqual([expect.stringContaining(reason), 2]);
    expect(await kit.ref.call('sell')).toBe(1);
  });

  it("but not once a field that couldn't be compared has a plain value again", async () => {
    const { run, refuse } = await open((shop) => (shop.extra = Promise.resolve()));
    await run((shop) => void (shop.extra = undefined));
    expect(await refuse()).toBe('');
  });
});

describe('onWorkerUndo()', () => {
  it('replaces the restart, and sees the undone state', async () => {
    const { refuse } = await open((shop) => (shop.model = new URL('a:b')), HookedShop);
    const seen: unknown[] = [];
    script.undo = ({ seats, orders }) => seen.push(seats.length, orders.size);
    expect([await refuse((shop) => shop.orders.set('b', { sold: 1 })), seen]).toEqual(['', [1, 0]]);
  });

  it.each<[string, Code, Code, string]>([
    ['the message has set a timer', () => {}, (_, worker) => worker.setTimeout(() => {}, 10), 'a timer'],
    ['it throws', () => JSON.parse('{'), () => {}, 'threw an error'],
    ['it is asynchronous', async () => JSON.parse('{'), () => {}, 'must be synchronous'],
  ])("doesn't if %s", async (_, undo, more, reason) => {
    const { refuse } = await open(undefined, HookedShop);
    script.undo = undo;
    expect([await refuse(more), script.starts]).toEqual([expect.stringContaining(reason), 2]);
  });
});

describe('a step with one attempt', () => {
  it.each<[string, Code, (context: StepContext) => unknown, string]>([
    ['uses the state', () => {}, (context) => context.withState(() => undefined), 'paid'],
    ['throws', () => {}, decline, 'declined'],
    ['throws after a restart', (shop) => (shop.extra = 1), decline, 'declined'],
  ])('runs once beside a refused request if it %s', async (_, more, end, status) => {
    const { run, refuse } = await open();
    const service = promiseWithResolvers<void>();
    let runs = 0;
    script.step = async (context) => (runs++, await service.promise, end(context));
    await run((shop) => void shop.payment.start(undefined));
    await eventually(() => expect(runs).toBe(1));
    await refuse(more);
    service.resolve();
    await eventually(async () => expect(await run((shop) => shop.status)).toBe(status));
    expect(runs).toBe(1);
  });
});

describe('code that a failed handler has left running', () => {
  /** Runs `late` in a failed handler's context, while the next handler is waiting. */
  async function besideNextHandler(late: Code, start?: Code) {
    const { kit, run } = await open(start);
    await run((shop) => void shop.orders.set('a', { sold: 1 }));
    let leftover!: () => unknown;
    await expect(
      run((shop, worker) => ((leftover = AsyncResource.bind(() => late(shop, worker))), decline())),
    ).rejects.toThrow('declined');
    let result: unknown;
    const next = await run(async (shop) => {
      shop.sell();
      result = leftover();
      await nextTick();
      return 'sold';
    }).catch((error: Error) => error.message);
    return [result, next, await kit.ref.call('sell'), script.starts];
  }

  it('reads plain fields and collections', async () => {
    const read: Code = ({ seats, orders }) => [seats[0]!.id, orders.get('a'), [...orders.keys()]];
    expect(await besideNextHandler(read)).toEqual([['a', { sold: 1 }, ['a']], 'sold', 2, 1]);
  });

  it.each<[string, Code]>([
    ['changes an object', (shop) => void (shop.seats[0]!.sold += 100)],
    ['assigns a field', (shop) => void (shop.seats = [{ id: 'a', sold: 100 }])],
    ['changes a collection', (shop) => void shop.orders.delete('a')],
    ['keeps an object in an unmarked field', (shop) => void (shop.current = shop.seats[0])],
  ])('restarts the worker if it %s', async (_, late) => {
    expect(await besideNextHandler(late)).toEqual([
      undefined,
      expect.stringContaining('has restarted'),
      1,
      2,
    ]);
  });

  it('sends its casts, even after a restart', async () => {
    const { kit, refuse } = await open();
    let onData!: () => void;
    await refuse((shop) => {
      shop.extra = 1;
      onData = AsyncResource.bind(() => kit.registry.ref('other', Shop).cast('sell'));
    });
    expect(script.starts).toBe(2);
    onData();
    await kit.advance(0);
    expect(await kit.registry.ref('other', Shop).call('sell')).toBe(2);
  });
});

describe('after a refusal,', () => {
  @SwarmWorker()
  class Cart {
    @SwarmState() coupon?: string;
    @SwarmState() readonly prices = new Map([1, 2, 3, 4].map((id) => [id, 10]));
    @SwarmState() readonly ids = [1, 2, 3, 4];

    @MessagePattern()
    edit(steps: string[]) {
      for (const step of steps) {
        if (step === 'refuse') decline();
        else if (step === 'delete') delete this.coupon;
        else if (step === 'add') this.prices.set(9, this.ids.push(9));
        else if (step === 'change') this.prices.set(1, this.ids.pop()!);
        else if (step === 'remove') this.prices.delete(1);
        else this.coupon = step;
      }
      return this.coupon;
    }

    @ReadOnly()
    @MessagePattern()
    async *export() {
      const ids = this.ids.values();
      for (const id of this.prices.keys()) {
        yield [id, ids.next().value];
        await reading.promise;
      }
      yield* ids;
    }
  }
  let reading = promiseWithResolvers<void>();

  async function openCart() {
    const kit = await createTestWorker(Cart, { name: 'cart', logger: false });
    onTestFinished(() => kit.close());
    return { kit, edit: (...steps: string[]) => kit.ref.call('edit', steps).catch(() => 'refused') };
  }

  it('a field that a handler deletes is still saved and undone', async () => {
    const { kit, edit } = await openCart();
    const replies = [];
    for (const steps of [
      ['A'],
      ['B', 'refuse'],
      ['delete', 'refuse'],
      [],
      ['delete'],
      ['restart'],
      ['delete', 'C'],
      ['restart'],
    ])
      replies.push(await (steps[0] === 'restart' ? kit.restart().then(() => edit()) : edit(...steps)));
    expect(replies).toEqual(['A', 'refused', 'refused', 'A', undefined, undefined, 'C', 'C']);
  });

  it.each([
    ['add', '1,1,2,2,3,3,4,4'],
    ['change', '1,1,2,2,3,3,4,4'],
    ['remove', '1,1,NodeUnavailableError'],
  ])('an open stream has no wrong item: %s', async (step, expected) => {
    reading = promiseWithResolvers();
    const { kit, edit } = await openCart();
    const items: unknown[] = [];
    try {
      for await (const item of kit.ref.stream('export')) {
        if (items.push(item) === 1) await edit(step, 'refuse');
        reading.resolve();
      }
    } catch (error) {
      items.push((error as Error).name);
    }
    expect(String(items)).toBe(expected);
  });
});
