// Without a `conflict` hook, a conflict's winner takes over the loser's reminders while its own handler is running.
import { expect, it } from 'vitest';
import type { WorkerContext } from '../../../../../lib/kernel/workers/api/worker-context.js';
import { type DurableAccount, durableAccount } from '../support/durable-worker.js';
import { clerkWith, type Job } from '../support/task-worker.js';
import { relayWorker } from '../support/relay-worker.js';

type Side = Pick<DurableAccount, 'host' | 'advance'>;

async function merge(winner: Side, loser: Side): Promise<void> {
  await loser.advance(10);
  const lineage = loser.host.stateOf('lamp')!.lineage?.current;
  await winner.host.mergeState('lamp', loser.host.packFields('lamp')!, 1_000, lineage);
  await winner.advance(500);
}

const spoil = (log: unknown[]) => log.push(Symbol('unsavable'));
const decline = () => Promise.reject(new Error('declined'));

it.each<[string, (log: () => unknown[], worker: WorkerContext) => unknown]>([
  ['leaves an unserializable value', (log) => spoil(log())],
  ['fails in save()', (log, worker) => (spoil(log()), worker.save())],
  ['fails to save twice', (log, worker) => (spoil(log()), worker.save().catch(() => spoil(log())))],
])("runs the loser's reminder once if the handler %s", async (_, finish) => {
  const [own, other] = [await relayWorker(), await relayWorker()];
  other.context().remind('credit', { inMs: 5_000 }, 'loser');
  own.onCredit.mockImplementationOnce(({ worker }) => own.wait(200).then(() => finish(own.log, worker)));
  await own.ask('credit', 'undone');
  await merge(own, other);
  await own.advance(10_000);
  expect([own.saved().log, own.context().reminders()]).toEqual([['loser'], []]);
});

it.each([
  ['the loser', 'is rolled back', decline, ['loser']],
  ['the handler', 'succeeds', () => undefined, [1, 'winner']],
])('keeps the reminder of %s if the handler has set the same key and %s', async (_, __, finish, log) => {
  const [own, other] = [await relayWorker(), await relayWorker()];
  other.context().remind('credit', { inMs: 5_000 }, 'loser');
  own.onCredit.mockImplementationOnce(({ worker }) => {
    worker.remind('credit', { inMs: 5_000 }, 'winner');
    return own.wait(200).then(finish);
  });
  await own.deliver(1);
  await merge(own, other);
  await own.advance(10_000);
  expect(own.saved().log).toEqual(log);
});

it("doesn't bring a canceled reminder back in a later rollback", async () => {
  const [own, other] = [await relayWorker(), await relayWorker()];
  other.context().remind('credit', { inMs: 5_000 }, 'loser');
  own.onCredit
    .mockImplementationOnce(({ worker }) => own.wait(200).then(() => worker.cancelReminder('credit')))
    .mockImplementationOnce(() => spoil(own.log()));
  await own.ask('credit', 1);
  await merge(own, other);
  await own.ask('credit', 2);
  expect([own.log(), own.context().reminders()]).toEqual([[1], []]);
});

it("saves the loser's task after the handler's save has failed", async () => {
  const job: Job = async (task, clerk) => {
    await task.wait('go', { timeoutMs: 60_000 });
    await task.update('end', () => clerk.checking--);
  };
  const [own, other] = [await clerkWith(job, { isStored: false }), await clerkWith(job, { isStored: false })];
  await other.host.stop('lamp', 'conflict').completion;
  await other.start('lamp', undefined, { fence: 2 });
  await other.begin();
  await own.run((clerk) => clerk.savings++);
  await own.run(({ log }) => own.wait(200).then(() => spoil(log)));
  await merge(own, other);
  await own.crash();
  await own.run((clerk) => clerk.job.notify('go', true));
  expect([own.saved().checking, own.tasks()]).toEqual([99, []]);
});

it("keeps serving if the loser's reminders don't fit into its state", async () => {
  const start = () =>
    durableAccount(
      { slow: (): Promise<void> => own.wait(200), spend: (account) => --account.checking },
      {},
      { maxPayloadBytes: 4_096 },
    );
  const [own, other]: [DurableAccount, DurableAccount] = [await start(), await start()];
  for (const [key, side] of Object.entries({ own, other }))
    side.context().remind('spend', { inMs: 60_000, key }, 'x'.repeat(3_000));
  await own.advance(10);
  own.send('slow');
  await own.advance(10);
  await merge(own, other);
  const reply = own.send('spend');
  await own.advance(10);
  expect([reply, own.context().reminders()]).toMatchObject([{ value: 99 }, [{ key: 'own' }]]);
});
