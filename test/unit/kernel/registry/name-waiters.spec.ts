import { describe, expect, it } from 'vitest';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import { NameWaiters } from '../../../../lib/kernel/registry/name-waiters.js';
import { ManualRuntime } from '../../common/runtime/support/manual-runtime.js';

describe('NameWaiters', () => {
  it('wakes a waiter only when its own name changes', async () => {
    const runtime = new ManualRuntime();
    const waiters = new NameWaiters(runtime);
    const lamp = waiters.untilChanged('lamp', 1_000);
    waiters.wake('door');
    expect(waiters.size).toBe(1);
    waiters.wake('lamp');
    expect(await lamp).toBe(true);
    expect([waiters.size, runtime.pending]).toEqual([0, 0]);
  });

  it('wakes all waiters when membership changes', async () => {
    const waiters = new NameWaiters(new ManualRuntime());
    const all = ['a', 'a', 'b'].map((name) => waiters.untilChanged(name, performance.now() + 60_000));
    waiters.wakeAll();
    expect(await Promise.all(all)).toEqual([true, true, true]);
    expect(waiters.size).toBe(0);
  });

  it('resolves to false at the deadline, even if it has already passed', async () => {
    const runtime = new ManualRuntime();
    const waiters = new NameWaiters(runtime);
    const [later, past] = [waiters.untilChanged('a', 50), waiters.untilChanged('a', -1)];
    runtime.pass(49);
    expect(waiters.size).toBe(1);
    runtime.pass(1);
    expect(await Promise.all([later, past])).toEqual([false, false]);
    expect(waiters.size).toBe(0);
  });

  it.each<[string, (waiters: NameWaiters) => void]>([
    ['membership', (waiters) => waiters.wakeAll()],
    ['one name', (waiters) => waiters.wake('name-0')],
  ])('wakes many waiters over several ticks when %s changes', async (what, change) => {
    const waiters = new NameWaiters(new NodeRuntime());
    let wokenCount = 0;
    let mostInOneTick = 0;
    for (let index = 0; index < 10_000; index++) {
      const name = what === 'one name' ? 'name-0' : `name-${index}`;
      void waiters
        .untilChanged(name, performance.now() + 60_000)
        .then((changed) => (wokenCount += changed ? 1 : 1e9));
    }
    change(waiters);
    for (let before = -1; wokenCount > before;) {
      before = wokenCount;
      await new Promise(setImmediate);
      mostInOneTick = Math.max(mostInOneTick, wokenCount - before);
    }
    expect(wokenCount).toBe(10_000);
    expect(mostInOneTick, "at most two ticks' worth").toBeLessThan(300);
    expect(waiters.size).toBe(0);
  });

  it("doesn't wake a waiter that was added after the change", async () => {
    const runtime = new ManualRuntime();
    const waiters = new NameWaiters(runtime);
    for (let index = 0; index < 300; index++) void waiters.untilChanged('lamp', 1_000);
    waiters.wake('lamp');
    const later = waiters.untilChanged('lamp', 1_000);
    runtime.pass(0);
    expect(waiters.size).toBe(1);
    waiters.wake('lamp');
    expect(await later).toBe(true);
  });
});
