// A worker fails while it has a peer's call, and the peer's later messages wait on its host for the restart.
import { describe, expect, it } from 'vitest';
import { NAME, startNotebook } from '../harness/notebook.js';

/** The first `failures` runs of "fail" fail the worker before their note is saved. */
function startFailing(durability: object, failures: number) {
  return startNotebook({
    ...durability,
    retryCalls: true,
    retryable: { readOnly: [], recorded: ['add', 'fail'] },
    handler: (pattern) => ({
      accepts: 'message',
      invoke(instance, note, { worker }) {
        const { notes } = instance as { notes: unknown[] };
        if (pattern !== 'read') notes.push(note);
        if (pattern === 'fail' && failures-- > 0) worker.fail(new Error('a connection broke'));
        return [...notes];
      },
    }),
  });
}

describe.each([{ isReplicated: true }, { isStored: true }])('with %o', (durability) => {
  it('handles the retries before later calls and casts', async () => {
    const { swarm, third, send, call } = await startFailing(durability, 1);
    const sentAt = swarm.now;
    const replies = [send('add', 'a'), send('fail', 'b'), send('add', 'c')];
    third.kernel.cast(NAME, { pattern: 'add', data: 'd' });
    await swarm.settle(Promise.all(replies));
    expect(await call('read')).toEqual(['first', 'a', 'b', 'c', 'd']);
    expect(swarm.now - sentAt).toBeLessThan(500);
  });

  it('stops waiting for a retry that the caller never sends', async () => {
    const { swarm, send } = await startFailing(durability, Infinity);
    const sentAt = swarm.now;
    expect(await swarm.settle(Promise.all([send('fail', 'a'), send('add', 'b')]))).toEqual([
      'ERR_SWARM_NODE_UNAVAILABLE',
      ['first', 'b'],
    ]);
    expect(swarm.now - sentAt).toBeLessThan(2_000);
  });

  it("doesn't delay a call that follows one that the caller has given up", async () => {
    const { swarm, call } = await startFailing(durability, Infinity);
    await call('fail', 'a');
    const sentAt = swarm.now;
    expect(await call('add', 'b')).toEqual(['first', 'b']);
    expect(swarm.now - sentAt).toBeLessThan(500);
  });
});
