// The clock for reminders, jobs, and sleep, shared by all nodes in a test. It normally follows real time, so
// short delays just work. While it's paused, it only jumps from one due time to the next.
import { NodeAsyncContext } from '../common/runtime/node-async-context.js';
import type { Clock, Timer } from '../common/runtime/runtime.interface.js';
import { TaskHeap } from '../common/collections/task-heap.js';

/** The number of identical failures after which `advance()` spaces the retries out, and how fast their backoff then grows. */
const STRETCH_AFTER = 100;
const STRETCH_FACTOR = 1.1;

interface Task {
  /** The timer's callback, or `undefined` once the timer is canceled. */
  run: (() => void) | undefined;
}

/**
 * A clock that tests can pause and fast-forward. It counts whole milliseconds, so handlers see their exact
 * due time and chained reminders don't drift.
 */
export class TestCalendar implements Clock {
  readonly isSteady = true;
  readonly skipsCrashWaits = true;
  private readonly tasks = new TaskHeap<Task>();
  private readonly context = new NodeAsyncContext();
  /** True once `skipTo` has been called, so the calendar may be ahead of real time. */
  hasSkipped = false;
  /** The time at which the current or last `advance()` ends. */
  advancesUntil = -Infinity;
  private order = 0;
  /** The calendar's time as of the last pause or resume, plus any skips since. */
  private time: number;
  /** The real monotonic time of the last `resume`, or `undefined` while the calendar is paused. */
  private resumedAt: number | undefined;
  /**
   * The last result of `wallClock()`, cached until the next microtask. Callers compute delays from that
   * result, so timers must count from the same time. Otherwise, a timer could fire a millisecond late.
   */
  private lastReading: number | undefined;
  /** The real timer that fires when the earliest task is due. */
  private alarm: { readonly at: number; readonly timer: Timer } | undefined;

  /** Starts the calendar at the current wall-clock time, which respects a test's fake timers. */
  constructor(private readonly real: Clock) {
    this.resumedAt = real.now();
    this.time = Math.floor(real.wallClock());
  }

  now(): number {
    if (this.resumedAt === undefined) return this.time;
    return this.time + Math.floor(this.real.now() - this.resumedAt);
  }

  wallClock(): number {
    if (this.lastReading === undefined) void Promise.resolve().then(() => (this.lastReading = undefined));
    return (this.lastReading = this.now());
  }

  after(ms: number, run: () => void): Timer {
    const task: Task = { run };
    this.tasks.push((this.lastReading ?? this.now()) + Math.max(0, Math.ceil(ms)), this.order++, task);
    this.setAlarm();
    return {
      cancel: () => {
        task.run = undefined;
        this.setAlarm();
      },
    };
  }

  /** Leaves room for one more retry before `advance()` ends, so that the test sees a recovery. */
  stretch(backoffMs: number, repeats: number): number {
    const stretchedMs = backoffMs * STRETCH_FACTOR ** (repeats - STRETCH_AFTER);
    return Math.max(backoffMs, Math.min(stretchedMs, this.advancesUntil - this.now() - backoffMs));
  }

  /** The due time of the next timer, or `Infinity` if there is none. */
  get nextAt(): number {
    while (this.tasks.first && !this.tasks.first.run) this.tasks.pop();
    return this.tasks.nextAt;
  }

  /** Freezes the clock and its timers until `resume` is called. */
  pause(): void {
    // Round up, or the calendar could stop a millisecond behind `Date.now()`, and advancing it by an hour wouldn't
    // reach `Date.now() + HOUR`.
    if (this.resumedAt !== undefined) this.time += Math.ceil(this.real.now() - this.resumedAt);
    this.resumedAt = undefined;
    this.setAlarm();
  }

  resume(): void {
    this.resumedAt ??= this.real.now();
    this.setAlarm();
  }

  /** Jumps forward to `time` without running any timers. Never moves the clock backward. */
  skipTo(time: number): void {
    this.hasSkipped = true;
    this.lastReading = undefined;
    this.time += Math.max(0, time - this.now());
    this.clearAlarm();
    this.setAlarm();
  }

  /** Runs the timers that are due. Any timers created by their callbacks wait for the next call. */
  runDue(): void {
    const due: Task[] = [];
    for (const now = this.now(); this.nextAt <= now;) due.push(this.tasks.pop()!);
    for (const task of due) if (task.run) this.context.runInAsyncScope(task.run);
  }

  private setAlarm(): void {
    const at = this.resumedAt === undefined ? Infinity : this.nextAt;
    if (at === this.alarm?.at) return;
    this.clearAlarm();
    if (at === Infinity) return;
    const timer = this.real.after(Math.max(0, at - this.now()), () => {
      this.alarm = undefined;
      this.runDue();
      this.setAlarm();
    });
    this.alarm = { at, timer };
  }

  private clearAlarm(): void {
    this.alarm?.timer.cancel();
    this.alarm = undefined;
  }
}
