// A worker fails while it has a peer's call, and the peer's later messages wait on its host for the restart.
import { describe, expect, it } from 'vitest';
import type { SimulationOptions } from '../harness/simulated-swarm.js';
import { NAME, outcomeOf, startNotebook } from '../harness/notebook.js';

/** The first `failures` runs of "fail" fail the worker before their note is saved. */
function startFailing(durability: object, failures: number, options: Partial<SimulationOptions> = {}) {
  return startNotebook(
    {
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
    },
    options,
  );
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

  it("holds only a crashed sender's messages, and doesn't drop its casts", async () => {
    const { swarm, host, successor, third, send, call, until } = await startFailing(durability, 1, {
      kernel: { callTimeoutMs: 800 },
    });
    void send('fail', 'a');
    third.kernel.cast(NAME, { pattern: 'add', data: 'b' });
    await until(() => !swarm.visibleRow(host, NAME)?.isRunning);
    swarm.crash(third);
    const add = successor.kernel.call(NAME, { pattern: 'add', data: 'c', timeoutMs: 500, chain: [] });
    expect(await swarm.settle(outcomeOf(add))).toEqual(['first', 'c']);
    await swarm.advance(2_000);
    expect(await call('read', undefined, host)).toEqual(['first', 'c', 'b']);
  });

  it("keeps a sender's order if its retry is late while another sender's call arrives", async () => {
    const { swarm, host, successor, third, send, call, until } = await startFailing(durability, 1);
    const replies = [send('fail', 'a'), send('add', 'b')];
    third.kernel.cast(NAME, { pattern: 'add', data: 'c' });
    await until(() => !swarm.visibleRow(host, NAME)?.isRunning);
    swarm.pause(third);
    replies.push(send('add', 'other', successor));
    await swarm.advance(500);
    swarm.resume(third);
    await swarm.settle(Promise.all(replies));
    const notes = (await call('read')) as string[];
    expect(notes.filter((note) => note !== 'other')).toEqual(['first', 'a', 'b', 'c']);
  });

  it("doesn't wait for a retry that has timed out while the host was paused", async () => {
    const { swarm, host, third, call, until } = await startFailing(durability, 1);
    const failing = third.kernel.call(NAME, { pattern: 'fail', data: 'a', timeoutMs: 1_000, chain: [] });
    void outcomeOf(failing);
    await until(() => !swarm.visibleRow(host, NAME)?.isRunning);
    await swarm.advance(20);
    swarm.pause(host);
    await swarm.advance(8_000);
    swarm.resume(host);
    await swarm.advance(2_000);
    const sentAt = swarm.now;
    expect(await call('read')).toContain('first');
    expect(swarm.now - sentAt).toBeLessThan(500);
  });

  it("doesn't delay a call without retries once the caller has given up", async () => {
    const { swarm, call } = await startFailing(durability, Infinity);
    await call('fail', 'a');
    const sentAt = swarm.now;
    expect(await call('read')).toEqual(['first']);
    expect(swarm.now - sentAt).toBeLessThan(500);
  });

  it("doesn't delay a call that follows one that the caller has given up", async () => {
    const { swarm, call } = await startFailing(durability, Infinity);
    await call('fail', 'a');
    const sentAt = swarm.now;
    expect(await call('add', 'b')).toEqual(['first', 'b']);
    expect(swarm.now - sentAt).toBeLessThan(500);
  });
});
