import { AsyncResource } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import type { ReminderSchedule } from '../../../../../lib/index.js';
import type { WorkerDefinition } from '../../../../../lib/kernel/workers/api/worker-definition.interface.js';
import { type AccountHandlers, type DurableAccount, durableAccount } from '../support/durable-worker.js';
import { never } from '../support/host.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;

let worker: DurableAccount;
/** When each attempt started, relative to the worker's first start. */
let runs: number[];
let startedAt: number;

/** Starts a worker whose `ring` handler is `ring`. */
async function start(
  ring: AccountHandlers[string] = (account, data) => account.log.push(data),
  others: AccountHandlers = {},
  more: Partial<WorkerDefinition> = {},
): Promise<void> {
  runs = [];
  const timed: AccountHandlers[string] = (account, data, ctx) => {
    runs.push(ctx.worker.now() - startedAt);
    return ring(account, data, ctx);
  };
  worker = await durableAccount({ ring: timed, slow: () => worker.wait(100), ...others }, more);
  startedAt = worker.context().now();
}

const pendingIn = (): number[] =>
  worker
    .context()
    .reminders()
    .map(({ at }) => at.getTime() - startedAt);

describe('a due reminder that is waiting to run', () => {
  const whileDue = async (change: AccountHandlers[string]): Promise<void> => {
    await start(undefined, { change });
    worker.context().remind('ring', { inMs: 50 }, 'old');
    worker.send('slow');
    worker.send('change');
    await worker.advance(MINUTE);
  };

  it('can be canceled', async () => {
    await whileDue((_, __, ctx) => ctx.worker.cancelReminder('ring'));
    expect(runs).toEqual([]);
  });

  it('can be postponed', async () => {
    await whileDue((_, __, ctx) => ctx.worker.remind('ring', { inMs: 1_000 }, 'new'));
    expect([runs, worker.saved().log]).toEqual([[1_100], ['new']]);
  });

  it('lets a message that arrived during the previous attempt go first', async () => {
    let handledAt: number | undefined;
    await start(() => worker.wait(1_000), {
      note: (_, __, ctx) => (handledAt = ctx.worker.now() - startedAt),
    });
    worker.context().remind('ring', { inMs: 0, key: 'a' });
    worker.context().remind('ring', { inMs: 0, key: 'b' });
    worker.context().remind('ring', { inMs: 200, key: 'c' });
    await worker.advance(500);
    worker.send('note');
    await worker.advance(MINUTE);
    expect([handledAt, runs]).toEqual([1_002, [2, 1_004, 2_006]]);
  });

  it('is not rejected by a full mailbox', async () => {
    await start();
    worker.context().remind('ring', { inMs: 50 });
    worker.send('slow');
    await worker.advance(10);
    for (let count = 0; count < 3; count++) worker.send('slow');
    await worker.advance(MINUTE);
    expect([runs, worker.failures]).toEqual([[400], []]);
  });
});

describe('a reminder whose handler throws', () => {
  const throwTwice = (): void => {
    if (runs.length <= 2) throw new Error('the bank is down');
  };

  it('is retried with backoff, and only the successful attempt takes effect', async () => {
    await start(async (account, _, ctx) => {
      account.checking -= 10;
      worker.cast(runs.length);
      ctx.worker.remind('slow', { inMs: HOUR, key: `set by ${runs.length}` });
      if (runs.length === 1) ctx.worker.cancelReminder('slow', 'earlier');
      await Promise.resolve();
      throwTwice();
    });
    worker.context().remind('ring', { inMs: 0 });
    worker.context().remind('slow', { inMs: HOUR, key: 'earlier' });
    await worker.advance(MINUTE);
    expect(runs).toEqual([2, 752, 2_252]);
    expect(worker.saved()).toMatchObject({
      checking: 90,
      '@reminders': [{ key: 'earlier' }, { key: 'set by 3' }],
    });
    expect(worker.casts).toEqual([3]);
    expect(worker.failures).toEqual(
      [1, 2].map((attempt) => ({ pattern: 'ring', attempt, reason: 'the bank is down' })),
    );
  });

  it('keeps changes that a timer made before the handler started', async () => {
    await start(throwTwice);
    worker.context().remind('ring', { inMs: 50 });
    await worker.advance(10);
    Object.assign(worker.host.instanceOf('lamp')!, { savings: 5 });
    await worker.advance(100);
    expect(worker.saved().savings).toBe(5);
  });

  it('is rolled back only to its last save()', async () => {
    await start(async (account, _, ctx) => {
      account.log.push('before');
      worker.cast('before');
      await ctx.worker.save();
      account.log.push('after');
      worker.cast('after');
      throw new Error('no');
    });
    worker.context().remind('ring', { inMs: 0 });
    await worker.advance(500);
    expect([worker.saved().log, worker.casts]).toEqual([['before'], ['before']]);
  });

  it.each([
    [1, 2_252],
    [2, 2_250],
  ])('is retried even if it replaced itself, with concurrency %i', async (concurrency, doneAt) => {
    const months: string[] = [];
    const bill: AccountHandlers[string] = (_, month: string, ctx) => {
      months.push(month);
      ctx.worker.remind('ring', { inMs: HOUR }, 'February');
      throwTwice();
    };
    await start(bill, {}, { concurrency });
    worker.context().remind('ring', { inMs: 0 }, 'January');
    await worker.advance(MINUTE);
    expect([months, pendingIn()]).toEqual([['January', 'January', 'January'], [HOUR + doneAt]]);
  });

  it('is not retried if a concurrent handler has canceled it', async () => {
    const cancel: AccountHandlers[string] = (_, __, ctx) => ctx.worker.cancelReminder('ring');
    await start(() => worker.wait(100).then(throwTwice), { cancel }, { concurrency: 2 });
    worker.context().remind('ring', { inMs: 0 });
    await worker.advance(50);
    worker.send('cancel');
    await worker.advance(MINUTE);
    expect(runs).toEqual([0]);
  });

  it("doesn't affect other reminders that run in the same batch, even if it leaves an unserializable value", async () => {
    await start((account, index: number) => {
      account.log.push(index === 1 ? () => undefined : index);
      if (index === 2) throw new Error('no');
    });
    for (let index = 0; index < 200; index++)
      worker.context().remind('ring', { inMs: 0, key: `${index}` }, index);
    await worker.advance(500);
    expect([runs.length, worker.saved().log.length, worker.failures.length]).toEqual([200, 198, 2]);
  });

  it('backs off if its changes and the other reminders together exceed the size limit', async () => {
    const half = 'x'.repeat(600_000);
    await start((account) => account.log.push(half));
    worker.context().remind('slow', { inMs: HOUR }, half);
    worker.context().remind('ring', { inMs: 0 });
    await worker.advance(5_000);
    expect([runs, worker.saved().log]).toEqual([[2, 752, 2_252], []]);
  });
});

describe('a reminder whose handler calls fail()', () => {
  it('is rolled back, and backs off across activations', async () => {
    await start((account, _, ctx) => {
      account.checking -= 10;
      ctx.worker.fail(new Error('lost the connection'));
    });
    worker.context().remind('ring', { inMs: 0 });
    for (let elapsed = 0; elapsed < 10_000; elapsed += 100) {
      await worker.advance(100);
      if (!worker.host.has('lamp')) await worker.restart();
    }
    expect([runs, worker.saved().checking]).toEqual([[2, 752, 2_252, 5_252], 100]);
    expect(worker.failures.map(({ attempt }) => attempt)).toEqual([1, 2, 3, 4]);
  });

  it('stops its worker even if the handler never returns', async () => {
    await start((_, __, ctx) => {
      ctx.worker.fail(new Error('lost the connection'));
      return never();
    });
    worker.context().remind('ring', { inMs: 0 });
    await worker.advance(1_100);
    expect(worker.context().signal.aborted).toBe(true);
  });
});

describe('a reminder that crashes its process', () => {
  let crashes: number;
  let isCrashing: boolean;
  const poison: AccountHandlers[string] = (account, data) => {
    if (data !== 'poison') return account.log.push(data);
    isCrashing = true;
    return never();
  };
  const runFor = async (ms: number): Promise<void> => {
    const until = worker.runtime.now() + ms;
    [crashes, isCrashing] = [0, false];
    while (worker.runtime.now() < until) {
      await worker.scheduler.runUntil(() => isCrashing, until - worker.runtime.now());
      if (!isCrashing) return;
      isCrashing = false;
      crashes++;
      await worker.crash();
    }
  };

  it('runs three times, and then once an hour', async () => {
    await start(poison);
    worker.context().remind('ring', { inMs: 50 }, 'poison');
    await runFor(30 * MINUTE);
    expect(crashes).toBe(3);
    expect(worker.failures).toEqual([
      { pattern: 'ring', attempt: 3, reason: expect.stringMatching(/3 crashes/) },
    ]);
    await runFor(2.25 * HOUR);
    expect(crashes).toBe(2);
  });

  it("doesn't block other reminders that were due at the same time", async () => {
    await start(poison);
    for (let index = 0; index < 200; index++)
      worker.context().remind('ring', { inMs: 50, key: `${index}` }, index === 3 ? 'poison' : index);
    await runFor(MINUTE);
    expect([crashes, new Set(worker.saved().log).size, worker.saved().log.length]).toEqual([3, 199, 199]);
    expect(worker.failures).toHaveLength(1);
  });

  it('stays quarantined even if onWorkerStart sets it again', async () => {
    const declare: WorkerDefinition['start'] = (_, ctx) => ctx.remind('ring', { everyMs: 1_000 }, 'poison');
    await start(poison, {}, { start: declare });
    await runFor(30 * MINUTE);
    expect(crashes).toBe(3);
  });

  it("doesn't count a crash if the worker is paused after the attempt is recorded but before it starts", async () => {
    await start();
    worker.context().remind('ring', { inMs: 50 });
    await worker.advance(10);
    worker.host.stop('lamp', 'stopped');
    await worker.advance(100);
    await worker.restart();
    await worker.advance(1);
    expect(worker.revisions().at(-1)!['@reminders']).toMatchObject([{ isRunning: 'here@h:1 1' }]);
    await Promise.all([worker.host.pause('lamp', 1_000), worker.advance(10)]);
    expect(worker.saved()['@reminders']![0]).not.toHaveProperty('crashes');
    worker.host.resume('lamp');
    await worker.advance(10);
    expect(runs).toHaveLength(1);
  });
});

describe('many due reminders', () => {
  it.each(['synchronous', 'asynchronous'])(
    'save a linear number of bytes if their handlers are %s',
    async (kind) => {
      const bytesEach = async (count: number): Promise<number> => {
        const seen: number[] = [];
        await start((_, index: number) => seen.push(index) && kind === 'asynchronous' && worker.wait(0.1));
        for (let index = 0; index < count; index++)
          worker.context().remind('ring', { inMs: 50, key: `${index}` }, index);
        await worker.advance(MINUTE);
        expect(seen).toEqual(Array.from({ length: count }, (_, index) => index));
        return worker.revisionBytes() / count;
      };
      expect((await bytesEach(2_000)) / (await bytesEach(500))).toBeLessThan(1.5);
    },
  );

  it('yield to the event loop between batches', async () => {
    let runsAtNextTick: number | undefined;
    await start(() => runs.length === 1 && worker.runtime.defer(() => (runsAtNextTick = runs.length)));
    for (let index = 0; index < 320; index++) worker.context().remind('ring', { inMs: 50, key: `${index}` });
    await worker.advance(MINUTE);
    expect([runsAtNextTick, runs.length]).toEqual([10, 320]);
  });

  it("don't leave a cast unsent if it's made while their last batch yields to the event loop", async () => {
    const castLater = () => {
      const resume = AsyncResource.bind(() => worker.cast('late'));
      worker.runtime.defer(resume);
    };
    await start(() => runs.length === 2 && castLater());
    for (let index = 0; index < 64; index++)
      worker.context().remind('ring', { inMs: index < 2 ? 50 : HOUR, key: `${index}` });
    await worker.advance(MINUTE);
    expect(worker.casts).toEqual(['late']);
  });

  it("run concurrently up to the worker's limit", async () => {
    await start(() => worker.wait(1_000), {}, { concurrency: 2 });
    for (const key of ['a', 'b', 'c']) worker.context().remind('ring', { inMs: 0, key });
    await worker.advance(MINUTE);
    expect(runs).toEqual([0, 0, 1_000]);
  });
});

describe('a repeating reminder', () => {
  it("runs at fixed intervals until it's canceled, however long its handler takes", async () => {
    await start(() => worker.wait(300));
    worker.context().remind('ring', { everyMs: 1_000, inMs: 50 });
    await worker.advance(2_100);
    worker.context().cancelReminder('ring');
    await worker.advance(MINUTE);
    expect(runs).toEqual([50, 1_050, 2_050]);
  });

  it('runs one overdue occurrence after downtime', async () => {
    await start();
    worker.context().remind('ring', { everyMs: MINUTE });
    await worker.advance(10);
    worker.host.stop('lamp', 'stopped');
    await worker.advance(10.5 * MINUTE);
    await worker.restart();
    await worker.advance(100);
    expect([runs.length, pendingIn()]).toEqual([1, [11 * MINUTE]]);
  });

  it('retries a failed occurrence, and then returns to its original schedule', async () => {
    await start(() => {
      if (runs.length <= 2) throw new Error('no');
    });
    worker.context().remind('ring', { everyMs: 700 });
    await worker.advance(5_000);
    expect(runs).toEqual([700, 1_450, 2_950, 3_500, 4_200, 4_900]);
  });

  it('follows a cron expression in its time zone', async () => {
    const hours: string[] = [];
    const format = new Intl.DateTimeFormat('en', {
      timeZone: 'Asia/Kolkata',
      timeStyle: 'medium',
      hour12: false,
    });
    await start((_, __, ctx) => hours.push(format.format(ctx.worker.now())));
    worker.context().remind('ring', { cron: '0 9 * * *', timeZone: 'Asia/Kolkata' });
    await worker.advance(48 * HOUR);
    expect(hours).toEqual(['09:00:00', '09:00:00']);
  });

  it('is listed with its next occurrence inside its own handler', async () => {
    await start((account) => account.log.push(pendingIn()));
    worker.context().remind('ring', { everyMs: 1_000 });
    worker.context().remind('ring', { inMs: 10, key: 'once' });
    await worker.advance(1_500);
    expect(worker.saved().log).toEqual([[1_000], [2_000]]);
  });

  it.each([
    [MINUTE, MINUTE],
    [2 * MINUTE, 2.5 * MINUTE],
  ])('is postponed by onWorkerStart only if its schedule has changed: every %i ms', async (later, dueIn) => {
    let everyMs = MINUTE;
    await start(undefined, {}, { start: (_, ctx) => ctx.remind('ring', { everyMs }) });
    await worker.advance(MINUTE / 2);
    everyMs = later;
    await worker.crash();
    expect(pendingIn()).toEqual([dueIn]);
  });

  it.each([
    [{ everyMs: 0 }, /everyMs must be/],
    [{ everyMs: '5' }, /everyMs must be/],
    [{ everyMs: Infinity }, /everyMs must be/],
    [{ everyMs: 5, inMs: 1, at: new Date() }, /either inMs or at/],
    [{ everyMs: 5, timeZone: 'UTC' }, /no option "timeZone"/],
    [{ cron: '* * * * *', everyMs: 5 }, /no option "everyMs"/],
    [{ cron: '* * * * *', timezone: 'UTC' }, /no option "timezone"/],
    [{ cron: 'often' }, /cron expression/],
    [{ cron: '* * * * *', timeZone: 'Mars/Olympus' }, /Mars/],
    [{ cron: '0 0 0 1 1 * 1999' }, /no future occurrence|never due/],
  ])('rejects %o and keeps the existing one', async (when, message) => {
    await start();
    worker.context().remind('ring', { inMs: HOUR });
    const remind = (): void => worker.context().remind('ring', when as ReminderSchedule);
    expect(remind).toThrow(RangeError);
    expect(remind).toThrow(message);
    expect(pendingIn()).toEqual([HOUR]);
  });
});

it("doesn't run an overdue reminder that an earlier one of its turn has canceled", async () => {
  worker = await durableAccount({
    spend: (own) => --own.checking,
    cancel: (_, __, ctx) => ctx.worker.cancelReminder('spend'),
  });
  // A turn runs several reminders only if the worker has many.
  for (let key = 0; key < 40; key++) worker.context().remind('spend', { inMs: 60_000, key: String(key) });
  for (const pattern of ['cancel', 'spend']) worker.context().remind(pattern, { inMs: 50 });
  await worker.advance(10);
  worker.host.stop('lamp', 'conflict');
  await worker.advance(100);
  await worker.restart();
  await worker.advance(100);
  expect(worker.saved()).toMatchObject({ checking: 100, '@reminders': { length: 40 } });
});
