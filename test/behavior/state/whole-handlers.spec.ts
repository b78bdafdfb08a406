import { type CallHandler, type NestInterceptor, UseInterceptors } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { defaultIfEmpty, Subject, takeUntil } from 'rxjs';
import { expect, it, onTestFinished } from 'vitest';
import { OnHandoff, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { createTestWorker } from '../../../lib/testing/index.js';
import { eventually } from '../../support/eventually.js';

/** Makes the interceptor reply in place of the method, like a timeout. */
const giveUp = new Subject<void>();
const impatient: NestInterceptor = {
  intercept: (_, next: CallHandler) => next.handle().pipe(takeUntil(giveUp), defaultIfEmpty('gave up')),
};

@SwarmWorker({ idleMs: 60_000 })
class Account {
  @SwarmState() checking = 100;
  @SwarmState() savings = 0;
  @SwarmState() naps = 0;
  readonly bank = promiseWithResolvers<void>();

  @UseInterceptors(impatient)
  @MessagePattern('transfer')
  async transfer() {
    this.checking -= 40;
    await this.bank.promise;
    this.savings += 40;
  }

  @MessagePattern('balances')
  balances() {
    return [this.checking, this.savings, this.naps];
  }

  @OnHandoff('sleep')
  doze() {
    this.naps++;
  }
}

async function start() {
  const account = await createTestWorker(Account);
  onTestFinished(() => account.close());
  return account;
}

async function transferUntilInterceptorReplies() {
  const account = await start();
  const reply = account.ref.call('transfer');
  await eventually(() => expect(account.instance?.checking).toBe(60));
  giveUp.next();
  expect(await reply).toBe('gave up');
  return account;
}

it("doesn't save half of a method when an interceptor replies in its place", async () => {
  const account = await transferUntilInterceptorReplies();
  await account.restart();
  expect(await account.ref.call('balances')).toEqual([100, 0, 0]);
});

it("saves the method's changes when it finishes after an interceptor has replied", async () => {
  const account = await transferUntilInterceptorReplies();
  account.instance!.bank.resolve();
  await account.advance(0);
  await account.restart();
  expect(await account.ref.call('balances')).toEqual([60, 40, 0]);
});

it("saves the changes of @OnHandoff('sleep') before the worker sleeps", async () => {
  const account = await start();
  await account.advance(60_000);
  expect(account.instance).toBeUndefined();
  expect(await account.ref.call('balances')).toEqual([100, 0, 1]);
});
