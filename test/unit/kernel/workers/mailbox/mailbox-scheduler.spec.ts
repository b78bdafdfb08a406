import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';

import { NodeRuntime } from '../../../../../lib/common/runtime/node-runtime.js';
import { MailboxScheduler } from '../../../../../lib/kernel/workers/mailbox/mailbox-scheduler.js';

const microtasks = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('MailboxScheduler', () => {
  it('runs mailboxes in order after the caller has returned', async () => {
    const turns = new MailboxScheduler(new NodeRuntime());
    const seen: number[] = [];
    for (const number of [1, 2, 3]) turns.add({ handleWaiting: () => seen.push(number) });
    expect(seen).toEqual([]);
    await microtasks();
    expect(seen).toEqual([1, 2, 3]);
  });

  it('runs the remaining mailboxes after one throws an uncaught exception', async () => {
    const turns = new MailboxScheduler(new NodeRuntime());
    const seen: unknown[] = [];
    const listeners = process.listeners('uncaughtException');
    process.removeAllListeners('uncaughtException');
    process.once('uncaughtException', (error) => seen.push(error.message));
    try {
      turns.add({
        handleWaiting: () => {
          throw new Error('a fault');
        },
      });
      turns.add({ handleWaiting: () => seen.push('its turn') });
      await microtasks();
    } finally {
      for (const listener of listeners) process.on('uncaughtException', listener);
    }
    expect(seen.sort()).toEqual(['a fault', 'its turn']);
  });

  it("runs mailboxes outside the sender's async context, even after yielding", async () => {
    const turns = new MailboxScheduler(new NodeRuntime());
    const request = new AsyncLocalStorage<string>();
    const seen: unknown[] = [];
    const mailbox = { handleWaiting: () => seen.push(request.getStore()) };
    request.run('of a request', () => turns.add(mailbox));
    request.run('of another', () => turns.yieldToEventLoop(mailbox));
    await microtasks();
    expect(seen).toEqual([undefined, undefined]);
  });

  it('yields to the event loop when a mailbox keeps rescheduling itself', async () => {
    const turns = new MailboxScheduler(new NodeRuntime());
    let isOver = false;
    let count = 0;
    const again = {
      handleWaiting(): void {
        count++;
        if (isOver) return;
        if (turns.mustYield(performance.now())) turns.yieldToEventLoop(again);
        else turns.add(again);
      },
    };
    turns.add(again);
    await new Promise((resolve) => setTimeout(resolve, 1));
    isOver = true;
    expect(count).toBeGreaterThan(1);
    await microtasks();
  });

  it('resumes yielded mailboxes in order, ahead of newly added ones', async () => {
    let now = 0;
    const deferred: Array<() => void> = [];
    const turns = new MailboxScheduler({
      now: () => now,
      soon: queueMicrotask,
      after: () => expect.unreachable('no handler is async'),
      defer: (task) => void deferred.push(task),
    });
    const seen: string[] = [];
    const mailbox = (name: string): { handleWaiting(): void } => ({
      handleWaiting() {
        now += 1;
        if (turns.mustYield(now)) turns.yieldToEventLoop(this);
        else seen.push(name);
      },
    });
    const names = Array.from({ length: 60 }, (_, index) => `${index}`);
    for (const name of names) turns.add(mailbox(name));
    await Promise.resolve();
    const before = seen.length;
    expect(before).toBeLessThan(names.length);
    turns.add(mailbox('later'));
    await Promise.resolve();
    expect(seen).toHaveLength(before);
    for (let task = deferred.shift(); task; task = deferred.shift()) task();
    expect(seen).toEqual([...names, 'later']);
  });
});
