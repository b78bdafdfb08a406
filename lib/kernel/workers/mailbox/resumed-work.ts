// Estimates the CPU time that async handlers use after their I/O. That work is outside any turn, so the scheduler
// can't interrupt it, and can only start such handlers no faster than the node finishes them.
//
// If several handlers finish in one tick, the event loop wasn't idle in between, so the gaps are their cost.
import type { Runtime } from '../../../common/runtime/runtime.interface.js';

/** A tick counts as evidence if its gaps add up to this, not counting the longest, which may be a pause. */
const BUSY_MS = 50;
/** Starts are paced a little faster than the estimate, so that the node is never idle while messages wait. */
const CHARGED_SHARE = 0.9;
/** How much of this work may be outstanding. */
const AHEAD_MS = 100;
/** The gaps include the application's other code, which must not be able to starve the workers. */
const MIN_STARTS = 8;
/** A smaller estimate is dropped. */
const NEGLIGIBLE_MS = 0.01;

export class ResumedWork {
  /** The estimated cost per handler. */
  private ms = 0;
  /** When the handlers that have started will have used their time. */
  private reservedUntil = 0;
  /** One tick is measured after each turn, which keeps the clock off the path of most calls. */
  private phase: 'off' | 'armed' | 'measuring' = 'off';
  private firstAt = 0;
  private lastAt = 0;
  private longestMs = 0;
  private gaps = 0;

  constructor(private readonly runtime: Pick<Runtime, 'now' | 'defer'>) {}

  /** The number of async handlers that a turn may start. */
  get maxStarts(): number {
    return Math.max(AHEAD_MS / this.ms, MIN_STARTS);
  }

  turnStarts(): void {
    if (this.phase === 'armed') this.phase = 'off';
  }

  /** @param handlers the number of the turn's handlers that are waiting for I/O */
  turnEnded(handlers: number, now: number): void {
    if (this.phase === 'off') this.phase = 'armed';
    this.reservedUntil = Math.max(this.reservedUntil, now) + Math.max(handlers, 0) * this.ms * CHARGED_SHARE;
  }

  /** Returns how long the next turn must wait. */
  delayMs(now: number): number {
    return this.reservedUntil - AHEAD_MS - now;
  }

  handlerFinished(): void {
    if (this.phase === 'off') return;
    const now = this.runtime.now();
    if (this.phase === 'armed') {
      this.phase = 'measuring';
      this.firstAt = now;
      this.longestMs = this.gaps = 0;
      this.runtime.defer(this.tickEnded);
    } else {
      this.longestMs = Math.max(this.longestMs, now - this.lastAt);
      this.gaps++;
    }
    this.lastAt = now;
  }

  private readonly tickEnded = (): void => {
    const busyMs = this.lastAt - this.firstAt - this.longestMs;
    this.phase = 'off';
    if (busyMs >= BUSY_MS) this.ms = busyMs / (this.gaps - 1);
    else this.ms = this.ms > NEGLIGIBLE_MS ? this.ms / 2 : 0;
  };
}
