import { describe, expect, it } from 'vitest';
import {
  type AccountHandlers,
  type DurableAccount,
  durableAccount,
  SAVE_MS,
} from '../support/durable-worker.js';

let worker: DurableAccount;

const handlers: AccountHandlers = {
  visit: (account) => account.log.push('visit'),
  read: (account) => account.checking,
  async transfer(account) {
    account.checking -= 40;
    await worker.wait(100);
    account.savings += 40;
  },
  /** Synchronous unless it has data. */
  sometimes: (account, isSlow: boolean, ctx) =>
    isSlow ? handlers['transfer']!(account, isSlow as never, ctx) : 0,
  giveUp(account, amount: number, { worker: context }) {
    if (amount === undefined) return;
    account.checking -= amount;
    context.fail(new Error('lost the connection'));
  },
};

const totals = (): number[] => [
  ...new Set(worker.revisions().map(({ checking, savings }) => checking + savings)),
];

describe('a worker with concurrency 1', () => {
  it("saves and replies to a quick message without including the next handler's partial changes", async () => {
    worker = await durableAccount(handlers);
    const visit = worker.send('visit');
    worker.send('transfer');
    await worker.advance(SAVE_MS + 1);
    expect(visit).toEqual({ value: 1 });
    expect(worker.saved()).toMatchObject({ checking: 100, log: ['visit'] });
    await worker.advance(200);
    expect([totals(), worker.saved().savings]).toEqual([[100], 40]);
  });

  it('saves the changes of synchronous handlers in the same tick as one revision', async () => {
    worker = await durableAccount(handlers);
    for (let count = 0; count < 3; count++) worker.send('visit');
    await worker.advance(10);
    expect(worker.revisions().map(({ log }) => log.length)).toEqual([3]);
  });

  it('delays earlier replies only the first time a handler turns out to be asynchronous', async () => {
    worker = await durableAccount(handlers);
    worker.send('sometimes');
    await worker.advance(10);
    for (const repliesEarly of [false, true]) {
      const visit = worker.send('visit');
      worker.send('sometimes', { body: { value: true } });
      await worker.advance(50);
      expect('value' in visit).toBe(repliesEarly);
      await worker.advance(100);
      expect(visit).toHaveProperty('value');
    }
    expect(totals()).toEqual([100]);
  });

  it('completes a forced save while an unexpectedly asynchronous handler is running', async () => {
    worker = await durableAccount(handlers);
    worker.send('sometimes');
    await worker.advance(10);
    worker.send('visit');
    worker.send('sometimes', { body: { value: true } });
    await worker.advance(10);
    const state = worker.host.stateOf('lamp')!;
    let isSaved = false;
    state.renew();
    state.whenSaved(() => (isSaved = true));
    await worker.advance(SAVE_MS + 1);
    expect([isSaved, totals()]).toEqual([true, [100]]);
  });

  it('drops the changes of a handler that calls fail(), and never acknowledges a dropped change', async () => {
    worker = await durableAccount(handlers);
    worker.send('giveUp');
    await worker.advance(10);
    const visit = worker.send('visit');
    worker.send('giveUp', { body: { value: 40 } });
    await worker.advance(10);
    expect([visit, totals()]).toEqual([{ error: 'ERR_SWARM_NODE_UNAVAILABLE' }, [100]]);
  });

  it('hands off its last revision, without partial changes, while a handler is running', async () => {
    worker = await durableAccount(handlers);
    worker.send('transfer');
    await worker.advance(10);
    expect(worker.codec.decode(worker.host.packFields('lamp')!.fields)).toMatchObject({ checking: 100 });
  });

  it('saves a reminder set by a timer once the running handler has finished', async () => {
    worker = await durableAccount(handlers);
    worker.send('transfer');
    await worker.advance(10);
    worker.context().remind('visit', { inMs: 60_000 });
    await worker.advance(200);
    expect([totals(), worker.saved()['@reminders']?.length]).toEqual([[100], 1]);
  });

  it('saves all reminders and changes of one timer callback as one revision', async () => {
    worker = await durableAccount(handlers);
    for (const key of ['a', 'b']) worker.context().remind('visit', { inMs: 60_000, key });
    Object.assign(worker.host.instanceOf('lamp')!, { savings: 1 });
    await worker.advance(10);
    expect(worker.revisions()).toMatchObject([{ savings: 1, '@reminders': [{}, {}] }]);
  });
});
