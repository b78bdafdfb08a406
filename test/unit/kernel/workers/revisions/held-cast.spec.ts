import { describe, expect, it } from 'vitest';
import { type Account, durableAccount, SAVE_MS } from '../support/durable-worker.js';

/** A worker whose handlers cast `handler`, and whose `die` hook casts `die`. */
async function casting({ isStored = true } = {}) {
  const worker = await durableAccount(
    {
      deposit(account) {
        account.checking++;
        worker.cast('handler');
      },
      async 'deposit later'(account) {
        worker.cast('handler');
        await worker.wait(10);
        account.checking++;
        worker.cast('handler');
      },
      wait: () => worker.wait(10),
      spoil(account) {
        account.notes = () => undefined;
        worker.cast('handler');
      },
    },
    { isStored, die: () => worker.cast('die') },
  );
  const handle = async (pattern: string, ms: number): Promise<void> => {
    void worker.send(pattern);
    await worker.advance(ms);
  };
  const outcome = async () => {
    await worker.advance(100);
    return { sent: worker.casts, dropped: worker.droppedCasts };
  };
  return { ...worker, handle, outcome };
}

describe('a worker that stops', () => {
  it.each(['failed', 'stopped', 'no-quorum', 'conflict'] as const)(
    'drops the casts of an unsaved change (%s)',
    async (reason) => {
      const { host, handle, outcome } = await casting({ isStored: false });
      await handle('deposit', SAVE_MS / 2);
      host.stop('lamp', reason);
      expect(await outcome()).toEqual({ sent: [], dropped: ['handler', 'die'] });
    },
  );

  it.each(['failed', 'stopped', 'moved'] as const)('casts from die if all is saved (%s)', async (reason) => {
    const { host, handle, outcome } = await casting();
    await handle('deposit', 2 * SAVE_MS);
    host.stop('lamp', reason);
    expect(await outcome()).toEqual({ sent: ['handler', 'die'], dropped: [] });
  });

  it('drops the casts of an interrupted handler, even those that precede its change', async () => {
    const { host, handle, outcome } = await casting();
    await handle('deposit later', 5);
    host.stop('lamp', 'failed');
    expect(await outcome()).toEqual({ sent: [], dropped: ['handler', 'handler', 'die'] });
  });

  it('casts from die if the interrupted handler changed nothing', async () => {
    const { host, handle, outcome } = await casting();
    await handle('wait', 5);
    host.stop('lamp', 'failed');
    expect(await outcome()).toEqual({ sent: ['die'], dropped: [] });
  });

  it('sends all casts if its replicated state ends with its registration', async () => {
    const { host, handle, outcome } = await casting({ isStored: false });
    await handle('deposit', 0);
    await handle('deposit later', SAVE_MS / 2);
    host.stop('lamp', 'stopped', true);
    expect(await outcome()).toEqual({ sent: ['handler', 'handler', 'handler', 'die'], dropped: [] });
  });
});

describe('a worker that moves before its last revision is saved', () => {
  async function move(isStored: boolean, changesAfterPacking = false) {
    const { host, context, cast, advance, outcome } = await casting({ isStored });
    const account = host.instanceOf('lamp') as Account;
    const inWorker = (task: () => void): void => host['activations'].get('lamp')!.runMethod(task);
    account.checking++;
    host.packFields('lamp');
    inWorker(() => cast('packed'));
    if (changesAfterPacking) {
      // A change in the same tick would share the cast's revision.
      await advance(0);
      account.checking++;
      context()
        .save()
        .catch(() => undefined);
      inWorker(() => cast('later'));
    }
    host.stop('lamp', 'moved');
    return outcome();
  }

  it('sends the casts of a replicated revision that the target has', async () => {
    expect(await move(false)).toEqual({ sent: ['packed', 'die'], dropped: [] });
  });

  it('drops the casts of a later revision', async () => {
    expect(await move(false, true)).toEqual({ sent: ['packed'], dropped: ['later', 'die'] });
  });

  it('drops the casts of a revision that the store can still refuse', async () => {
    expect(await move(true)).toEqual({ sent: [], dropped: ['packed', 'die'] });
  });
});

it("undoes a handler's cast if its changes can't be serialized", async () => {
  const { handle, outcome } = await casting();
  await handle('spoil', 0);
  expect(await outcome()).toEqual({ sent: [], dropped: [] });
});
