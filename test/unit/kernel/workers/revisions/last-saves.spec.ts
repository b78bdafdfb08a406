// What happens to waiting messages when a stored worker is about to end, or has stopped.
import { expect, it, vi } from 'vitest';
import type { DurableState } from '../../../../../lib/kernel/workers/revisions/durable-state.js';
import { type Account, durableAccount } from '../support/durable-worker.js';
import { isPending } from '../../../../support/is-pending.js';

const spend = (own: Account) => --own.checking;

it("releases the code that waits for an ending worker's capture, but not the replies", async () => {
  const released = vi.fn();
  const worker = await durableAccount(
    {
      spend,
      end() {
        worker.host.stateOf('lamp')!.whenSaved(released);
        worker.host.prepareEnd('lamp');
      },
    },
    { concurrency: 2 },
  );
  const replies = [worker.send('spend'), worker.send('end')];
  await worker.advance(100);
  expect([released.mock.calls.length, replies, worker.revisions()]).toEqual([1, [{}, {}], []]);
});

it("doesn't save an ending worker's last changes to convert its journals", async () => {
  const worker = await durableAccount({ end: (own): void => (spend(own), worker.host.prepareEnd('lamp')) });
  worker.send('end');
  await worker.advance(10);
  (worker.host.stateOf('lamp') as DurableState).convert(vi.fn(), vi.fn());
  expect(worker.revisions()).toEqual([]);
});

it("never settles a timer's unfinished save() when the worker is unregistered", async () => {
  const worker = await durableAccount({});
  spend(worker.host.instanceOf('lamp') as Account);
  const saved = worker.context().save();
  worker.host.stop('lamp', 'unregistered');
  await worker.advance(60_000);
  expect(await isPending(saved)).toBe(true);
});

it('adds no revision for a claim check that fails after the worker has stopped', async () => {
  const checkClaim = vi.fn<(name: string, done: (isHeld: boolean) => void) => void>();
  const worker = await durableAccount(
    { spend, read: (own) => own.checking },
    { isLinearizable: true },
    {},
    { checkClaim },
  );
  worker.send('spend');
  await worker.advance(10);
  const reply = worker.send('read');
  await worker.advance(10);
  await worker.crash();
  checkClaim.mock.lastCall![1](false);
  expect([reply, worker.revisionCount()]).toEqual([{ error: 'ERR_SWARM_NODE_UNAVAILABLE' }, 1]);
});

it('drops a cast that would expose the changes of a canceled start', async () => {
  const start = vi.fn<(own: object) => Promise<void> | void>();
  const worker = await durableAccount({}, { start });
  await worker.host.stop('lamp', 'conflict').completion;
  start.mockImplementation(async (own) => {
    await worker.wait(50);
    worker.cast(spend(own as Account));
  });
  const started = worker.restart().catch(() => undefined);
  await worker.advance(10);
  worker.host.stop('lamp', 'conflict');
  await Promise.all([started, worker.advance(100)]);
  expect([worker.casts, worker.droppedCasts, worker.revisions()]).toEqual([[], [99], []]);
});
