// A worker is deleted, and its name is registered again, while some of its code or requests are still under way.
import { AsyncResource } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

describe.each([{ isStored: true }, { isReplicated: true }])('%j', (durability) => {
  async function start() {
    const starts: Array<{ worker: WorkerContext; timer: AsyncResource }> = [];
    const holds: { start?: Promise<void>; die?: Promise<void> } = {};
    const notebook = await startNotebook({
      ...durability,
      start(_instance, worker) {
        starts.push({ worker, timer: new AsyncResource('timer') });
        const held = holds.start;
        delete holds.start;
        return held?.then(() => worker.join('old'));
      },
      die() {
        const held = holds.die;
        delete holds.die;
        return held;
      },
    });
    const { swarm, host, successor, third, call, register, until } = notebook;
    return {
      ...notebook,
      starts,
      holds,
      /** Makes the next such hook wait, and returns the function that releases it. */
      hold(hook: keyof typeof holds) {
        let release!: () => void;
        holds[hook] = new Promise((resolve) => (release = resolve));
        return release;
      },
      unregisterInTimer: () => starts[0]!.timer.runInAsyncScope(() => host.kernel.unregister(NAME)),
      async failOver() {
        swarm.pause(host);
        await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
      },
      async reuse() {
        await swarm.settle(third.kernel.unregister(NAME));
        await register();
        await swarm.settle(third.kernel.joinGroup('new', NAME));
        await call('add', 'second');
      },
      async notesAndGroups() {
        await swarm.advance(20_000);
        return [await call('read'), swarm.visibleRow(third, NAME)?.groups];
      },
    };
  }

  it.each(['nothing', 'restart', 'pause'])("ignores an old timer's group changes after %s", async (event) => {
    const { swarm, host, starts, until, failOver, reuse, notesAndGroups } = await start();
    const { worker } = starts[0]!;
    if (event === 'restart') worker.fail(new Error('on request'));
    if (event === 'restart') await until(() => starts.length === 2);
    if (event === 'pause') await failOver();
    await reuse();
    if (event === 'pause') swarm.resume(host);
    await swarm.settle(Promise.all([worker.join('old'), worker.leave('new')]));
    expect(await notesAndGroups()).toEqual([['second'], ['new']]);
  });

  it("rejects the join of an abandoned move's start", async () => {
    const { swarm, starts, until, hold, third, call, notesAndGroups } = await start();
    const release = hold('start');
    swarm.boot(7003, { weight: 100 });
    await until(() => starts.length === 2);
    await swarm.settle(third.kernel.unregister(NAME));
    const registered = third.kernel.register(NAME, 'Notebook', undefined, {});
    await swarm.advance(500);
    release();
    await swarm.settle(registered);
    await call('add', 'second');
    expect(await notesAndGroups()).toEqual([['second'], []]);
  });

  it('keeps a resumed timer from unregistering the next worker', async () => {
    const { swarm, host, failOver, reuse, unregisterInTimer, notesAndGroups } = await start();
    await failOver();
    await reuse();
    swarm.resume(host);
    expect(await swarm.settle(unregisterInTimer())).toBe(false);
    expect(await notesAndGroups()).toEqual([['second'], ['new']]);
  });

  it('keeps a resumed timer from unregistering the next activation', async () => {
    const { swarm, host, call, failOver, unregisterInTimer, notesAndGroups } = await start();
    await failOver();
    await call('add', 'second');
    swarm.resume(host);
    expect(await swarm.settle(unregisterInTimer())).toBe(false);
    expect(await notesAndGroups()).toEqual([['first', 'second'], []]);
  });

  it("lets a current activation's timer unregister it", async () => {
    const { swarm, call, unregisterInTimer } = await start();
    expect(await swarm.settle(unregisterInTimer())).toBe(true);
    expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
  });

  it('spares the next worker if a pause interrupts unregister()', async () => {
    const { swarm, host, holds, hold, until, failOver, reuse, notesAndGroups } = await start();
    const release = hold('die');
    const ended = outcomeOf(host.kernel.unregister(NAME));
    await until(() => !holds.die);
    await failOver();
    await reuse();
    swarm.resume(host);
    release();
    await swarm.settle(ended);
    expect(await notesAndGroups()).toEqual([['second'], ['new']]);
  });

  it('unregisters the next worker if that is requested after the pause', async () => {
    const { swarm, host, call, failOver, reuse } = await start();
    await failOver();
    await reuse();
    swarm.resume(host);
    expect(await swarm.settle(host.kernel.unregister(NAME))).toBe(true);
    expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
  });

  it.each(['worker', 'activation'])('keeps a resumed timer from replacing the next %s', async (next) => {
    const { swarm, host, starts, call, failOver, reuse, notesAndGroups } = await start();
    await failOver();
    await (next === 'worker' ? reuse() : call('add', 'second'));
    swarm.resume(host);
    const replace = () => host.kernel.registerLocal(NAME, workerType('Session'), {}, true);
    const outcome = await swarm.settle(outcomeOf(starts[0]!.timer.runInAsyncScope(replace)));
    expect(outcome).toBe('ERR_SWARM_ALREADY_REGISTERED');
    expect((await notesAndGroups())[0]).toContain('second');
  });

  it.each([false, true])(
    "sends a resumed node's messages to the next worker (slow die hook: %s)",
    async (isSlow) => {
      const { swarm, host, send, hold, failOver, reuse } = await start();
      await failOver();
      await reuse();
      if (isSlow) hold('die');
      swarm.resume(host);
      host.kernel.cast(NAME, { pattern: 'add', data: 'third' });
      const replies = [];
      for (let count = 0; count < 40; count++) {
        replies.push(send('read', undefined, host));
        await swarm.advance(1);
      }
      // The node was declared down, so a read may overtake the cast.
      const notes = await swarm.settle(Promise.all(replies), 500);
      expect(notes).toEqual(replies.map(() => expect.arrayContaining(['second'])));
      expect(notes.at(-1)).toEqual(['second', 'third']);
    },
  );

  it("changes the next worker's groups while the old one's die hook is running", async () => {
    const { swarm, host, third, holds, hold, until, failOver, reuse } = await start();
    await failOver();
    await reuse();
    hold('die');
    swarm.resume(host);
    await until(() => !holds.die);
    await swarm.settle(host.kernel.joinGroup('more', NAME), 500);
    await swarm.advance(100);
    expect(swarm.visibleRow(third, NAME)?.groups).toEqual(['new', 'more']);
  });

  it("registers the name on a node that hasn't seen the deletion yet", async () => {
    const { swarm, host, third, register } = await start();
    swarm.pause(third);
    await swarm.settle(host.kernel.unregister(NAME));
    const old = swarm.visibleRow(third, NAME)!;
    const registered = third.kernel.register(NAME, 'Notebook', undefined, {});
    swarm.resume(third);
    expect((await swarm.settle(registered)).registration).not.toBe(old.registration);
    swarm.pause(host);
    const since = swarm.now;
    expect(await outcomeOf(register())).toBe('ERR_SWARM_ALREADY_REGISTERED');
    expect(swarm.now - since).toBeLessThan(300);
  });

  if (durability.isStored)
    it("finishes a resumed timer's deletion after a store outage", async () => {
      const { swarm, host, unregisterInTimer, notesAndGroups } = await start();
      swarm.database.isAway = true;
      swarm.pause(host);
      await swarm.advance(3_500);
      swarm.resume(host);
      void outcomeOf(unregisterInTimer());
      await swarm.advance(40_000);
      swarm.database.isAway = false;
      expect(await notesAndGroups()).toEqual(['ERR_SWARM_WORKER_NOT_FOUND', undefined]);
    });
  else
    it("waits before it repeats an ending that a rival's row prevents", async () => {
      const { swarm, host, successor, third, starts, register, until } = await start();
      await swarm.settle(third.kernel.unregister(NAME));
      for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
      await swarm.advance(20_000);
      await swarm.settle(host.kernel.register(NAME, 'Notebook', undefined, {}));
      await register();
      swarm.network.heal();
      const { index, stops } = partsOf(host);
      await until(() => index.rowsOf(NAME).length > 1);
      const end = stops.endRegistration.bind(stops);
      let attempts = 0;
      stops.endRegistration = (...args) => {
        // A loop of microtasks would keep the test from timing out.
        expect(++attempts).toBeLessThan(100);
        return end(...args);
      };
      const ended = starts[1]!.timer.runInAsyncScope(() => host.kernel.unregister(NAME));
      expect(await swarm.settle(ended)).toBe(false);
    });
});
