import { expect, it } from 'vitest';
import { durableAccount } from '../support/durable-worker.js';

it('keeps the message ID of a reminder that another reminder set, in a worker that runs them in batches', async () => {
  const ids: string[] = [];
  const account = await durableAccount(
    {
      async first(_, __, { worker }) {
        worker.remind('second', { inMs: 0 });
        await account.wait(10);
      },
      second: (_, __, { messageId }) =>
        ids.push(messageId) === 1 ? new Promise(() => undefined) : undefined,
      later: () => undefined,
    },
    { retryCalls: true },
  );
  for (let key = 0; key < 100; key++)
    account.context().remind('later', { inMs: 3_600_000, key: String(key) });
  account.context().remind('first', { inMs: 50 });
  await account.scheduler.runUntil(() => ids.length === 1, 1_000);
  await account.crash();
  await account.advance(60_000);
  expect(ids).toEqual([ids[0], ids[0]]);
});
