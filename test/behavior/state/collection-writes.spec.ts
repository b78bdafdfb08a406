// Writes that involve many entries or several fields: they happen completely, or not at all.
import { Catch, UseFilters, UseInterceptors, type CallHandler } from '@nestjs/common';
import { MessagePattern, Payload } from '@nestjs/microservices';
import { catchError, defer, of, retry } from 'rxjs';
import { expect, it, onTestFinished } from 'vitest';
import { SwarmList, SwarmMap, SwarmState, SwarmWorker } from '../../../lib/index.js';
import { createTestWorker } from '../../../lib/testing/index.js';
import { TappedStore } from '../support/tapped-store.js';
import { startCluster } from '../support/readers.js';

const BAD = () => undefined;

@Catch()
class Apologize {
  catch() {
    return 'sorry';
  }
}

@SwarmWorker({ retryCalls: true })
class Account {
  @SwarmState() balance = 100;
  @SwarmState() paidAt: number | undefined;
  @SwarmState() plan: string | undefined = 'trial';
  @SwarmState() readonly ledger = new SwarmList<unknown>([1, 2, 3]);
  @SwarmState() readonly notes = new SwarmMap<string, unknown>([
    ['a', 1],
    ['b', 2],
  ]);
  private attempts = 0;

  @MessagePattern('pay')
  pay(@Payload() isValid: boolean) {
    this.balance -= 10;
    this.paidAt = 1;
    this.ledger.removeWhere((value) => value === 2);
    this.notes.replaceAll([['c', 3]]);
    this.ledger.push(isValid ? 10 : BAD);
  }

  @UseFilters(new Apologize())
  @MessagePattern('filtered')
  filtered() {
    this.pay(false);
  }

  @UseInterceptors({ intercept: (_, next: CallHandler) => next.handle().pipe(catchError(() => of('sorry'))) })
  @MessagePattern('intercepted')
  async intercepted() {
    this.pay(false);
  }

  @UseInterceptors({ intercept: (_, next: CallHandler) => defer(() => next.handle()).pipe(retry(1)) })
  @MessagePattern('retried')
  retried() {
    this.ledger.push(this.attempts++ === 0 ? BAD : 4);
  }

  @MessagePattern('cancel')
  cancel() {
    this.plan = undefined;
  }

  @MessagePattern('books')
  books() {
    return [this.balance, this.paidAt, this.ledger.toArray(), [...this.notes.keys()]];
  }
}

async function start() {
  const account = await createTestWorker(Account, { logger: false });
  onTestFinished(() => account.close());
  return account;
}

const UNCHANGED = [100, undefined, [1, 2, 3], ['a', 'b']];

it("rolls back a handler that a collection's error escapes, even if an enhancer replies", async () => {
  const { ref } = await start();
  await expect(ref.call('pay', false)).rejects.toThrow(/Account.ledger/);
  await expect(ref.call('pay', false, { idempotencyKey: 'k' })).rejects.toThrow(/Account.ledger/);
  expect([await ref.call('filtered'), await ref.call('intercepted')]).toEqual(['sorry', 'sorry']);
  expect(await ref.call('books')).toEqual(UNCHANGED);
});

it('lets an interceptor retry a write that has changed nothing', async () => {
  const account = await start();
  await account.ref.call('retried');
  await account.restart();
  expect(await account.ref.call('books')).toEqual([100, undefined, [1, 2, 3, 4], ['a', 'b']]);
});

it('never acknowledges a change that a rollback in the same tick has undone', async () => {
  const { ref } = await start();
  await ref.call('books');
  const outcomes = await Promise.allSettled([true, false, true].map((isValid) => ref.call('pay', isValid)));
  const paid = outcomes.filter(({ status }) => status === 'fulfilled').length;
  expect(outcomes.slice(1).map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
  expect((await ref.call('books'))[0]).toBe(100 - 10 * paid);
});

it('stores an undefined field only if it has an initial value', async () => {
  const store = new TappedStore();
  const { registry } = await startCluster(1, [Account], { store: store.backend });
  await registry(0).ref('account', Account).call('cancel');
  const state = JSON.parse(store.rows.get('account')!.state!) as object;
  expect(state).not.toHaveProperty('paidAt');
  expect(state).toHaveProperty('plan', { $payload: '' });
});

it('changes nothing if replaceAll() or removeWhere() throws', () => {
  const [list, map] = [new SwarmList<unknown>([1, 2]), new SwarmMap<string, unknown>([['a', 1]])];
  expect(() => list.replaceAll([3, BAD])).toThrow(/function/);
  expect(() => list.removeWhere((value) => value === 1 || JSON.parse('{'))).toThrow(SyntaxError);
  expect(() => list.removeWhere(() => Promise.reject(new Error('late')))).toThrow('must be synchronous');
  expect(() => map.replaceAll([[null as never, 1]])).toThrow('a key must be');
  expect(() => map.replaceAll(undefined as never)).toThrow(TypeError);
  expect([[...list], [...map]]).toEqual([[1, 2], [['a', 1]]]);
  map.replaceAll([
    ['b', 1],
    ['c', 2],
    ['b', 3],
    ['d', 4],
  ]);
  expect(map.removeWhere((value, key) => value === 2 && key === 'c')).toBe(1);
  expect([...map]).toEqual([
    ['b', 3],
    ['d', 4],
  ]);
});

it('iterates over every entry that stays in a list', () => {
  const list = new SwarmList([1, 2, 3, 4, 5, 6]);
  const seen: number[] = [];
  for (const value of list) {
    seen.push(value);
    if (value === 3) list.removeWhere((other) => other === 5);
    list.shift();
  }
  expect(seen).toEqual([1, 2, 3, 4, 6]);
});

it('returns mutable copies', () => {
  const newValue = () => ({ at: new Date(0), bytes: Buffer.of(1) });
  const [list, map] = [new SwarmList([newValue()]), new SwarmMap([['a', { tags: ['x'] }]])];
  const [copy] = list.toArray();
  copy!.at.setTime(1);
  copy!.bytes.fill(2);
  map.toMap().get('a')!.tags.push('y');
  expect([list.at(0), map.get('a')]).toEqual([newValue(), { tags: ['x'] }]);
});
