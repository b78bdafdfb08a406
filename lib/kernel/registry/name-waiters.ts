// Lets an operation wait for a change to a name's rows or to the membership, but never past its deadline
// (guarantee P7).
import type { Runtime } from '../../common/runtime/runtime.interface.js';

/** The maximum number of waiters woken per tick. More would delay timers and incoming frames. */
const WOKEN_PER_TICK = 128;

interface Waiter {
  wake(changed: boolean): void;
}

export class NameWaiters {
  private readonly byName = new Map<string, Set<Waiter>>();
  private waiting = 0;

  constructor(private readonly runtime: Runtime) {}

  get size(): number {
    return this.waiting;
  }

  /**
   * Resolves to true when the name's rows or the membership change. If `deadline` (monotonic time) passes
   * first, resolves to false.
   */
  untilChanged(name: string, deadline: number): Promise<boolean> {
    return new Promise((resolve) => {
      const waiter: Waiter = {
        wake: (changed) => {
          timer.cancel();
          const waiters = this.byName.get(name);
          if (!waiters?.delete(waiter)) return;
          this.waiting--;
          if (waiters.size === 0) this.byName.delete(name);
          resolve(changed);
        },
      };
      const timer = this.runtime.after(Math.max(0, deadline - this.runtime.now()), () => waiter.wake(false));
      const waiters = this.byName.get(name);
      if (waiters) waiters.add(waiter);
      else this.byName.set(name, new Set([waiter]));
      this.waiting++;
    });
  }

  wake(name: string): void {
    if (this.waiting === 0) return;
    const waiters = this.byName.get(name);
    if (waiters) this.wakeSome([...waiters]);
  }

  wakeAll(): void {
    // This runs on every membership change, which means thousands of times when many nodes start at once.
    if (this.waiting === 0) return;
    const all: Waiter[] = [];
    for (const waiters of this.byName.values()) for (const waiter of waiters) all.push(waiter);
    this.wakeSome(all);
  }

  /** Wakes a batch of waiters now and the rest in later ticks, by which time some may have timed out. */
  private wakeSome(waiters: readonly Waiter[], from = 0): void {
    const next = from + WOKEN_PER_TICK;
    for (const waiter of waiters.slice(from, next)) waiter.wake(true);
    if (next < waiters.length) this.runtime.defer(() => this.wakeSome(waiters, next));
  }
}
