import { SLICE_MS } from './slices.js';

/** The number of work items between clock checks. */
const PIECES_PER_CLOCK_READ = 16;

/**
 * Decides when a chain of microtasks must yield to the event loop. Node.js drains the microtask and
 * `process.nextTick` queues completely, so an endless chain would starve I/O and timers, including this
 * node's heartbeats.
 */
export class MicrotaskBudget {
  private uncheckedCount = 0;

  constructor(private startedAt: number) {}

  /** Returns true if the caller should yield. Call this before each work item, with the monotonic time. */
  isSpent(now: number): boolean {
    if (this.uncheckedCount < PIECES_PER_CLOCK_READ) {
      this.uncheckedCount++;
      return false;
    }
    return now - this.startedAt >= SLICE_MS;
  }

  /** Like `isSpent`, but reads the clock only on every 16th call. Use it for very small work items. */
  isSpentBy(clock: () => number): boolean {
    if (++this.uncheckedCount < PIECES_PER_CLOCK_READ) return false;
    this.uncheckedCount = 0;
    // A budget can outlive a test's fake timers, whose clock was ahead.
    return Math.abs(clock() - this.startedAt) >= SLICE_MS;
  }

  /** Renews the budget. Call this after the event loop has run. */
  reset(now: number): void {
    this.startedAt = now;
    this.uncheckedCount = 0;
  }
}
