// An interceptor or a filter can reply in place of a method. The method's own outcome still decides what is saved.
import { setImmediate as nextTick } from 'node:timers/promises';
import {
  applyDecorators,
  type CallHandler,
  type NestInterceptor,
  UseFilters,
  UseGuards,
  UseInterceptors,
} from '@nestjs/common';
import { Ctx, MessagePattern } from '@nestjs/microservices';
import {
  catchError,
  concat,
  delayWhen,
  firstValueFrom,
  from,
  lastValueFrom,
  type Observable,
  shareReplay,
  Subject,
  EMPTY,
  first,
  map,
  merge,
  mergeMap,
  NEVER,
  of,
  race,
  retry,
  startWith,
  throwError,
  timer,
} from 'rxjs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import {
  DurableOutbox,
  type SwarmContext,
  ReadOnly,
  SwarmFeed,
  SwarmOutbox,
  SwarmRegistry,
  SwarmState,
  SwarmWorker,
} from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';
import { lazyQuery } from '../../support/lazy-query.js';
import { collect } from '../support/readers.js';

const down = new Error('down');
const fail = () => throwError(() => down);
const around = (
  intercept: (next: CallHandler) => ReturnType<NestInterceptor['intercept']>,
): NestInterceptor => ({
  intercept: (_, next) => intercept(next),
});
const fallback = around((next) => next.handle().pipe(catchError(() => of('sorry'))));
const impatient = around((next) => race(next.handle(), timer(0)));
const timeLimit = around((next) => race(next.handle(), timer(0).pipe(mergeMap(fail))));
const holding = around(async (next) => of(await lastValueFrom(next.handle())));
const again = around((next) => next.handle().pipe(retry(1)));
const firstSuccess = around((next) => from(Promise.any([1, 2].map(() => lastValueFrom(next.handle())))));
/** Replies at once, and stays subscribed. */
const early = around((next) => from(Promise.race([lastValueFrom(next.handle()), 'accepted'])));
const unchanged = around((next) => next.handle());

/** Starts an account whose deposit returns `results` in turn, and then succeeds. */
async function start(enhancer: MethodDecorator, results: Array<() => unknown> = [], rollbackOnError = true) {
  let runs = 0;
  @SwarmWorker({ inbox: true, retryCalls: true, rollbackOnError })
  class Account {
    @SwarmState() private savedRuns: number[] = [];

    @enhancer
    @MessagePattern('deposit')
    deposit(): unknown {
      this.savedRuns.push(++runs);
      return runs > results.length ? 'done' : results[runs - 1]!();
    }

    @MessagePattern('remind')
    remind(@Ctx() { worker }: SwarmContext) {
      worker.remind('deposit', { inMs: 1 });
    }

    @MessagePattern('saved')
    saved() {
      return this.savedRuns;
    }
  }
  @SwarmWorker()
  class Payer {
    @SwarmOutbox() private readonly outbox = new DurableOutbox();
    constructor(private readonly swarm: SwarmRegistry) {}

    @MessagePattern('pay')
    pay() {
      this.outbox.send(this.swarm.ref('account', Account), 'deposit');
    }

    @MessagePattern('waiting')
    waiting() {
      return this.outbox.size;
    }
  }
  const payer = await createTestWorker(Payer, { providers: [Account], logger: false });
  onTestFinished(() => payer.close());
  const account = payer.registry.ref('account', Account);
  /** Returns the runs whose changes were saved. */
  const deliver = async (way: string) => {
    await (way === 'a reminder' ? account.call('remind') : payer.ref.call('pay'));
    await payer.advance(10_000);
    expect(await payer.ref.call('waiting')).toBe(0);
    return account.call('saved');
  };
  return { account, payer, deliver };
}

const FAILURES = Object.entries<() => unknown>({
  'a promise': () => Promise.reject(down),
  'a promise without a reason': () => Promise.reject(undefined),
  'a query builder': () => lazyQuery(() => Promise.reject(down)),
  'an Observable': fail,
  'an Observable with a value': () => fail().pipe(startWith(1)),
  "a promise's Observable": async () => fail(),
});

describe('a call', () => {
  it.each(FAILURES)('is rolled back, and keeps its key unused, if %s fails', async (_, result) => {
    const { account } = await start(UseInterceptors(fallback), [result]);
    const deposit = () => account.call('deposit', undefined, { idempotencyKey: 'one' });
    expect([await deposit(), await deposit()]).toEqual(['sorry', 'done']);
    expect(await account.call('saved')).toEqual([2]);
  });

  it.each([
    ['a commit fails', around((next) => next.handle().pipe(mergeMap(fail))), () => 1],
    ['its Observable times out', timeLimit, () => NEVER],
  ])('is rolled back if %s', async (_, interceptor, result) => {
    const { account } = await start(UseInterceptors(fallback, interceptor), [result]);
    expect(await account.call('deposit')).toBe('sorry');
    expect(await account.call('saved')).toEqual([]);
  });

  it('keeps its changes if an interceptor ends a long poll without an error', async () => {
    const { account } = await start(UseInterceptors(impatient), [() => NEVER]);
    await account.call('deposit');
    expect(await account.call('saved')).toEqual([1]);
  });

  it('applies its key once if it starts after its timeout', async () => {
    const connection = new Subject<void>();
    let transaction!: Promise<unknown>;
    const slowBegin = around((next) =>
      from(
        (transaction = lastValueFrom(connection, { defaultValue: 0 }).then(() =>
          lastValueFrom(next.handle()),
        )),
      ),
    );
    const { account } = await start(UseInterceptors(timeLimit, slowBegin), [], false);
    const deposit = () => account.call('deposit', undefined, { idempotencyKey: 'one' });
    await expect(deposit()).rejects.toThrow('down');
    connection.complete();
    await transaction;
    expect([await deposit(), await account.call('saved')]).toEqual(['done', [2]]);
  });

  it('still starts after a fallback has acknowledged it', async () => {
    let late!: CallHandler;
    const slowBegin = around((next) => ((late = next), NEVER));
    const { account } = await start(UseInterceptors(fallback, timeLimit, slowBegin), [], false);
    await account.call('deposit');
    expect(await lastValueFrom(late.handle())).toBe('done');
  });

  it("keeps a retry's changes if the first attempt's Observable hangs", async () => {
    const { account } = await start(UseInterceptors(again, timeLimit, holding), [() => NEVER]);
    expect(await account.call('deposit', undefined, { idempotencyKey: 'one' })).toBe('done');
    expect(await account.call('saved')).toEqual([1, 2]);
  });

  it("keeps its changes if an inner interceptor's retry succeeds without the method", async () => {
    let attempts = 0;
    const cache = around((next) => (++attempts === 1 ? next.handle().pipe(mergeMap(fail)) : of('cached')));
    const { account } = await start(UseInterceptors(again, cache));
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['cached', [1]]);
  });

  it("runs again if a cache subscribes to a failed call's Observable", async () => {
    let cached: Observable<unknown>;
    const cache = around((next) => (cached ??= next.handle().pipe(shareReplay(1))));
    const { account } = await start(UseInterceptors(cache), [fail], false);
    await expect(account.call('deposit')).rejects.toThrow('down');
    expect(await account.call('deposit')).toBe('done');
  });

  it.each([
    ['promise', (add: () => number) => nextTick().then(add)],
    ['Observable', (add: () => number) => timer(0).pipe(map(add))],
  ])("keeps its %s's changes if a cache subscribes to a rolled-back call's Observable", async (_, later) => {
    let cached: Observable<unknown>;
    let runs = 0;
    const cache = around((next) => (cached ??= next.handle().pipe(shareReplay(1))));
    @SwarmWorker({ rollbackOnError: true })
    class Counter {
      @SwarmState() private count = 0;

      @UseInterceptors(cache, unchanged)
      @MessagePattern('add')
      add(): unknown {
        return ++runs === 1 ? fail() : later(() => ++this.count);
      }

      @MessagePattern('read')
      read() {
        return this.count;
      }
    }
    const counter = await createTestWorker(Counter, { logger: false });
    onTestFinished(() => counter.close());
    await expect(counter.ref.call('add')).rejects.toThrow('down');
    expect([await counter.ref.call('add'), await counter.ref.call('read')]).toEqual([1, 1]);
  });

  it('has its changes discarded if a queue starts it during a later call', async () => {
    let queued: Observable<unknown> | undefined;
    const queue = around((next) =>
      queued ? concat(queued, next.handle()) : ((queued = next.handle()), fail()),
    );
    const { account } = await start(UseInterceptors(queue));
    await expect(account.call('deposit')).rejects.toThrow('down');
    await expect(account.call('deposit')).rejects.toThrow('restarting');
    expect(await account.call('saved')).toEqual([]);
  });

  it.each([
    ['Observable', () => from(nextTick('done'))],
    ['promise', () => nextTick('done')],
  ])('keeps its changes if a parallel attempt fails before its %s succeeds', async (_, result) => {
    const { account } = await start(UseInterceptors(fallback, unchanged, firstSuccess, unchanged), [
      result,
      fail,
    ]);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['done', [1, 2]]);
  });

  it.each([
    [
      'the commit fails after parallel attempts',
      [fallback, around((next) => next.handle().pipe(mergeMap(fail))), firstSuccess],
      [() => from(nextTick('done')), fail],
    ],
    [
      'its remaining parallel attempt fails after a value',
      [
        around((next) =>
          from(Promise.any([1, 2].map(() => lastValueFrom(next.handle()))).catch(() => 'sorry')),
        ),
      ],
      [() => concat(from(nextTick(1)), fail()), fail],
    ],
    [
      'one parallel attempt fails, and the other has no result',
      [around((next) => merge(next.handle(), next.handle()).pipe(catchError(() => of('sorry'))))],
      [() => nextTick().then(() => Promise.reject(down)), () => NEVER],
    ],
  ])('is rolled back if %s', async (_, interceptors, results) => {
    const { account } = await start(UseInterceptors(...interceptors), results);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['sorry', []]);
  });

  it('is rolled back if its retry fails, although the abandoned attempt then succeeds', async () => {
    const late = promiseWithResolvers<string>();
    const retrying = around((next) =>
      race(next.handle(), timer(0).pipe(mergeMap(fail))).pipe(
        retry(1),
        catchError(() => (late.resolve('done'), nextTick('sorry'))),
      ),
    );
    const { account } = await start(UseInterceptors(retrying), [() => late.promise, fail]);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['sorry', []]);
  });

  it.each([1, 2])(
    'keeps its changes if parallel attempt %i provides the reply while the other hangs',
    async (winner) => {
      const { account } = await start(
        UseInterceptors(fallback, firstSuccess),
        [1, 2].map((run) => () => (run === winner ? nextTick('done') : NEVER)),
      );
      expect([await account.call('deposit'), await account.call('saved')]).toEqual(['done', [1, 2]]);
    },
  );

  it('keeps its changes if one of three parallel attempts succeeds before the last one hangs', async () => {
    const hedge = around((next) => from(Promise.any([1, 2, 3].map(() => lastValueFrom(next.handle())))));
    const { account } = await start(UseInterceptors(hedge), [() => 'done', fail, () => NEVER]);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['done', [1, 2, 3]]);
  });

  it('keeps its changes if a parallel attempt starts and fails between two of its values', async () => {
    const rest = new Subject<string>();
    const hedge = around(async (next) => {
      const reply = lastValueFrom(next.handle());
      await nextTick();
      await expect(lastValueFrom(next.handle())).rejects.toBe(down);
      rest.next('done');
      rest.complete();
      return from(reply);
    });
    const { account } = await start(UseInterceptors(hedge), [() => rest.pipe(startWith('half')), fail]);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['done', [1, 2]]);
  });

  it.each([
    ['before', fail],
    ['after', () => nextTick().then(() => Promise.reject(down))],
  ])('keeps its changes if a later parallel attempt fails %s the reply', async (_, result) => {
    const { account } = await start(UseInterceptors(firstSuccess, unchanged), [() => 'done', result]);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['done', [1, 2]]);
  });

  it('keeps its changes if a delayed attempt fails during the commit of the first one', async () => {
    let second!: Promise<unknown>;
    const hedge = around((next) => {
      second = nextTick().then(() => expect(lastValueFrom(next.handle())).rejects.toBe(down));
      return next.handle();
    });
    const commit = around((next) => next.handle().pipe(delayWhen(() => from(second))));
    const { account } = await start(UseInterceptors(commit, hedge), [() => 'done', fail]);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['done', [1, 2]]);
  });

  it('is rolled back if one parallel attempt fails, and then the commit of the other', async () => {
    const hedge = around((next) =>
      from(Promise.any([1, 2].map(() => lastValueFrom(next.handle()))).catch(() => 'sorry')),
    );
    const commit = around((next) => next.handle().pipe(mergeMap(fail)));
    const { account } = await start(UseInterceptors(hedge, commit), [() => nextTick('done'), fail]);
    expect([await account.call('deposit'), await account.call('saved')]).toEqual(['sorry', []]);
  });

  it('is rolled back if its generator fails', async () => {
    const { account } = await start(UseInterceptors(fallback), [
      async function* () {
        yield 1;
        throw down;
      },
    ]);
    expect(await collect(account.stream('deposit'))).toEqual([1, 'sorry']);
    expect(await account.call('saved')).toEqual([]);
  });

  it("keeps a retry's acknowledged changes if the first attempt fails later", async () => {
    const hedge = around((next) => race(next.handle(), next.handle()));
    const { account } = await start(UseInterceptors(hedge, holding, unchanged), [
      () => nextTick().then(() => Promise.reject(down)),
    ]);
    expect(await account.call('deposit')).toBe('done');
    expect(await account.call('saved')).toEqual([1, 2]);
  });
});

describe.each(['an outbox message', 'a reminder'])('%s', (way) => {
  it.each(FAILURES)('is retried if %s fails', async (_, result) => {
    const { deliver } = await start(UseInterceptors(fallback), [result]);
    expect(await deliver(way)).toEqual([2]);
  });

  it('is done if only its commit outlasts a timeout', async () => {
    const slowCommit = around((next) => next.handle().pipe(mergeMap(() => NEVER)));
    const { deliver } = await start(UseInterceptors(fallback, timeLimit, slowCommit));
    expect(await deliver(way)).toEqual([1]);
  });

  it('is done if its first parallel attempt succeeds, and the second fails', async () => {
    const { deliver } = await start(UseInterceptors(firstSuccess), [() => 'done', fail]);
    expect(await deliver(way)).toEqual([1, 2]);
  });

  const slowBegin = around((next) => nextTick().then(() => next.handle()));

  it.each([
    ['method has started', slowBegin, () => 'done', [1]],
    ['method has started and failed', slowBegin, fail, [2]],
    ['Observable has failed', unchanged, () => timer(0).pipe(mergeMap(fail)), [2]],
    ['endless Observable has a value', unchanged, () => concat(timer(0), NEVER), [1]],
  ])('is applied once if an interceptor replies before its %s', async (_, inner, result, saved) => {
    const { deliver } = await start(UseInterceptors(early, inner), [result]);
    expect(await deliver(way)).toEqual(saved);
  });

  it('is retried if an inner interceptor fails after an early reply', async () => {
    let attempts = 0;
    const transaction = around((next) => (++attempts === 1 ? nextTick().then(fail) : next.handle()));
    const { deliver } = await start(UseInterceptors(early, transaction));
    expect(await deliver(way)).toEqual([1]);
  });

  it('is retried if a filter handles its error', async () => {
    const { deliver } = await start(UseFilters({ catch: () => 'sorry' }), [fail]);
    expect(await deliver(way)).toEqual([2]);
  });

  it.each([
    ['unsubscribes from', () => NEVER],
    ['never subscribes to', () => new Promise((resolve) => setTimeout(resolve, 20, NEVER))],
  ])('is retried if an interceptor %s its Observable', async (_, result) => {
    const { deliver } = await start(UseInterceptors(impatient), [result]);
    expect(await deliver(way)).toEqual([2]);
  });

  it.each([
    ['before', fail, [1]],
    ['after', (next: CallHandler) => next.handle().pipe(mergeMap(fail)), [2]],
  ])('is retried if an inner interceptor fails %s the method', async (_, failing, saved) => {
    let attempts = 0;
    const transaction = around((next) => (++attempts === 1 ? failing(next) : next.handle()));
    const { deliver } = await start(UseInterceptors(fallback, transaction));
    expect(await deliver(way)).toEqual(saved);
  });

  it.each([
    [
      'unsubscribes after one value',
      around((next) => next.handle().pipe(first())),
      NEVER.pipe(startWith(1)),
      [1],
    ],
    ['gets no value', unchanged, EMPTY, [1]],
    ['skips the method', around(() => of('cached')), NEVER, []],
  ])('is done if an interceptor %s', async (_, interceptor, result, saved) => {
    const { deliver } = await start(UseInterceptors(fallback, interceptor), [() => result]);
    expect(await deliver(way)).toEqual(saved);
  });
});

it.each([
  ['an outbox message', 'an interceptor', UseInterceptors(fallback, timeLimit)],
  ['a reminder', 'an interceptor', UseInterceptors(fallback, timeLimit)],
  [
    'a reminder',
    'a filter',
    applyDecorators(UseFilters({ catch: () => 'sorry' }), UseInterceptors(timeLimit)),
  ],
])('lets the method of %s finish if %s handles its timeout', async (way, _, enhancer) => {
  const { deliver } = await start(enhancer, [() => new Promise((resolve) => setTimeout(resolve, 20))]);
  expect(await deliver(way)).toEqual([1]);
});

it("lets a filter handle a reminder's error without rollbackOnError", async () => {
  const { deliver } = await start(UseFilters({ catch: () => 'sorry' }), [fail], false);
  expect(await deliver('a reminder')).toEqual([1]);
});

it('keeps an outbox message to an async generator', async () => {
  const { payer } = await start((_, __, descriptor: PropertyDescriptor) => {
    const method = descriptor.value;
    descriptor.value = async function* () {};
    for (const key of Reflect.getMetadataKeys(method))
      Reflect.defineMetadata(key, Reflect.getMetadata(key, method), descriptor.value);
  });
  await payer.ref.call('pay');
  await payer.advance(10_000);
  expect(await payer.ref.call('waiting')).toBe(1);
  expect(JSON.stringify(await payer.tasks())).toContain('is an async generator');
});

it.each([
  [
    'a guard',
    applyDecorators(UseGuards({ canActivate: () => false }), UseFilters({ catch: () => 'sorry' })),
    'Forbidden',
  ],
  ['an inner interceptor', UseInterceptors(fallback, around(fail)), 'down'],
])('fails a feed whose snapshot %s has refused', async (_, enhancer, reason) => {
  @SwarmWorker()
  class Room {
    @SwarmFeed() readonly events = new Subject<string>();

    @enhancer
    @ReadOnly()
    @MessagePattern('history')
    history() {
      return [];
    }
  }
  const room = await createTestWorker(Room, { logger: false });
  onTestFinished(() => room.close());
  await expect(firstValueFrom(room.ref.feed('events', { snapshot: 'history' }))).rejects.toThrow(reason);
});

it('retries an outbox message whose method never starts after an early reply', async () => {
  let attempts = 0;
  const stalled = around((next) => (++attempts === 1 ? NEVER : next.handle()));
  const { deliver } = await start(UseInterceptors(early, stalled));
  expect([await deliver('an outbox message'), attempts]).toEqual([[1], 2]);
});
