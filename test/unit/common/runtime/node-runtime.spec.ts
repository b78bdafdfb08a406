import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { NodeRuntime } from '../../../../lib/common/runtime/node-runtime.js';
import { MAX_TIMER_MS } from '../../../../lib/common/runtime/runtime.interface.js';

/** Resolves after `count` event loop iterations. */
async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await new Promise((resolve) => setImmediate(resolve));
}

describe('afterOrAtExit()', () => {
  const timers = () => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length;

  it('lets the process exit, and runs its tasks then', () => {
    const [listeners, timersBefore] = [process.listeners('exit'), timers()];
    const ran: string[] = [];
    for (const name of ['first', 'second']) new NodeRuntime().afterOrAtExit(60_000, () => ran.push(name));
    expect(timers()).toBe(timersBefore);
    for (const listener of process.listeners('exit')) if (!listeners.includes(listener)) listener(0);
    expect([ran, process.listeners('exit')]).toEqual([['first', 'second'], listeners]);
  });

  it('leaves no listener once its task is due', async () => {
    const listeners = process.listeners('exit');
    await new Promise<void>((resolve) => new NodeRuntime().afterOrAtExit(1, resolve));
    expect(process.listeners('exit')).toEqual(listeners);
  });
});

describe('deferLast()', () => {
  it('runs tasks in order after the other deferred tasks of the tick', async () => {
    const runtime = new NodeRuntime();
    const ran: string[] = [];
    runtime.defer(() => {
      ran.push('first');
      runtime.defer(() => ran.push('of the next turn'));
    });
    runtime.deferLast(() => ran.push('last'));
    runtime.defer(() => {
      ran.push('second');
      runtime.deferLast(() => ran.push('very last'));
    });
    expect(ran).toEqual([]);
    await turns(3);
    expect(ran).toEqual(['first', 'second', 'last', 'very last', 'of the next turn']);
  });

  it('runs a task right after the caller returns if nothing else is deferred', async () => {
    const runtime = new NodeRuntime();
    const ran: string[] = [];
    runtime.deferLast(() => ran.push('last'));
    expect(ran).toEqual([]);
    await new Promise<void>((resolve) => process.nextTick(resolve));
    expect(ran).toEqual(['last']);
    runtime.deferLast(() => ran.push('again'));
    await turns(1);
    expect(ran).toEqual(['last', 'again']);
  });

  it('does not starve timers when a task keeps rescheduling itself', async () => {
    const runtime = new NodeRuntime();
    let isOver = false;
    let rounds = 0;
    const again = (): void => {
      rounds++;
      if (!isOver) runtime.deferLast(again);
    };
    runtime.deferLast(again);
    await new Promise((resolve) => setTimeout(resolve, 1));
    isOver = true;
    expect(rounds).toBeGreaterThan(1);
    await turns(2);
  });

  it('runs a task even if other tasks keep deferring themselves', async () => {
    const runtime = new NodeRuntime();
    let rounds = 0;
    let isOver = false;
    const again = (): void => {
      rounds++;
      if (!isOver) runtime.defer(again);
    };
    runtime.defer(again);
    await new Promise<void>((resolve) => runtime.deferLast(resolve));
    isOver = true;
    expect(rounds).toBeLessThan(4);
    await turns(2);
  });
});

describe('event()', () => {
  it('runs soon() tasks and then deferLast() tasks before returning', () => {
    const runtime = new NodeRuntime();
    const ran: string[] = [];
    runtime.event(() => {
      runtime.deferLast(() => ran.push('last'));
      runtime.soon(() => {
        ran.push('soon');
        runtime.soon(() => ran.push('sooner than the last'));
      });
      // A nested event ends together with the outer one.
      runtime.event(() => ran.push('first'));
      expect(ran).toEqual(['first']);
    });
    expect(ran).toEqual(['first', 'soon', 'sooner than the last', 'last']);
  });

  it('delays deferLast() tasks until earlier deferred tasks have run', async () => {
    const runtime = new NodeRuntime();
    const ran: string[] = [];
    runtime.defer(() => ran.push('deferred'));
    runtime.event(() => runtime.deferLast(() => ran.push('last')));
    expect(ran).toEqual([]);
    await turns(1);
    expect(ran).toEqual(['deferred', 'last']);
  });

  it('runs the remaining tasks if one throws', async () => {
    const runtime = new NodeRuntime();
    const ran: string[] = [];
    const faulty = (): void =>
      runtime.event(() => {
        runtime.deferLast(() => ran.push('last'));
        runtime.soon(() => {
          throw new Error('soon');
        });
        runtime.soon(() => ran.push('after the fault'));
        throw new Error('work');
      });
    expect(faulty).toThrow('soon');
    await turns(1);
    expect(ran.toSorted()).toEqual(['after the fault', 'last']);
    runtime.event(() => runtime.soon(() => ran.push('the next event')));
    expect(ran).toContain('the next event');
  });
});

describe('deferLast() after an event', () => {
  it('runs tasks after all the code that awaited the event', async () => {
    const runtime = new NodeRuntime();
    const ran: string[] = [];
    let bring = (): void => undefined;
    const brought = new Promise<void>((resolve) => (bring = resolve));
    const goOn = async (name: string): Promise<void> => {
      await brought;
      ran.push(name);
      runtime.deferLast(() => ran.push(`last of ${name}`));
    };
    const going = [goOn('a'), goOn('b')];
    runtime.event(() => bring());
    expect(ran).toEqual([]);
    await Promise.all(going);
    expect(ran).toEqual(['a', 'b', 'last of a', 'last of b']);
  });

  it('batches tasks that are added in separate microtasks', async () => {
    const runtime = new NodeRuntime();
    let rounds = 0;
    let isDue = false;
    const round = (): void => {
      rounds++;
      isDue = false;
    };
    runtime.event(() => undefined);
    for (let message = 0; message < 50; message++) {
      if (!isDue) runtime.deferLast(round);
      isDue = true;
      await Promise.resolve();
    }
    await turns(1);
    expect(rounds).toBe(2);
  });
});

describe('after()', () => {
  it('does not fire immediately if the delay exceeds the Node.js maximum', async () => {
    const runtime = new NodeRuntime();
    const ran: string[] = [];
    const timer = runtime.after(2 * MAX_TIMER_MS, () => ran.push('over'));
    await new Promise<void>((resolve) => runtime.after(5, resolve));
    timer.cancel();
    expect(ran).toEqual([]);
  });
});

describe('NodeRuntime under fake timers', () => {
  afterEach(() => void vi.useRealTimers());

  it('keeps its clock and timers running', async () => {
    const runtime = new NodeRuntime();
    vi.useFakeTimers();
    const before = runtime.now();
    const ran: string[] = [];
    runtime.defer(() => ran.push('deferred'));
    await new Promise<void>((resolve) => runtime.after(2, resolve));
    // On a busy machine the timer may be due before the event loop has run.
    await new Promise<void>((resolve) => runtime.defer(resolve));
    expect(ran).toEqual(['deferred']);
    expect(runtime.now()).toBeGreaterThan(before);
    const cancelled = runtime.after(1, () => ran.push('cancelled'));
    cancelled.cancel();
    await new Promise<void>((resolve) => runtime.after(4, resolve));
    expect(ran).toEqual(['deferred']);
  });
});

it.each([-5, 2 ** 40])("doesn't make Node.js warn about a delay of %d ms", (ms) => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  new NodeRuntime().after(ms, () => undefined).cancel();
  expect(warn).not.toHaveBeenCalled();
});
