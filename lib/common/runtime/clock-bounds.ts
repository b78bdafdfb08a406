// Keeps a short jump of the wall clock from doing lasting damage. The monotonic clock exposes a jump, but not which of
// the two times is right. So both count as possible until the new one has lasted, and each caller takes the safe one.
import type { Clock } from './runtime.interface.js';

/** A smaller change between two readings isn't a jump. */
const JUMP_MS = 1_000;
/** How long a new time must last to be the only possible one. */
const CONFIRM_MS = 10_000;
/** How often to read the bounds while they differ, to notice when a jump has been undone or confirmed. */
export const RECHECK_MS = 1_000;

/** The possible wall-clock times, in milliseconds since the Unix epoch. They're equal unless the clock has just jumped. */
export interface TimeBounds {
  readonly earliest: number;
  readonly latest: number;
  /** The one of the two that ignores the jump. */
  readonly confirmed: number;
}

/** Other clocks' evidence against this one. */
export interface ClockDoubt {
  /** How far this clock is ahead of them. Set once it's clear that they won't follow. */
  readonly aheadMs?: number | undefined;
}

/** Returns the time from which a delay counts. Work without a delay is due on either clock. */
export function startOfDelay({ earliest, confirmed }: TimeBounds, delayMs: unknown): number {
  return typeof delayMs === 'number' && delayMs <= 0 ? earliest : confirmed;
}

export class ClockBounds {
  /** Increases whenever a jump starts or ends, which may leave wrong times behind. */
  changes = 0;
  /** The monotonic time of the last such change. */
  changedAt = -Infinity;
  /** The wall clock minus the monotonic clock, as last confirmed. */
  private offsetMs: number;
  private jump: { readonly offsetMs: number; seenAt: number } | undefined;

  constructor(private readonly clock: Pick<Clock, 'now' | 'wallClock'>) {
    this.offsetMs = clock.wallClock() - clock.now();
  }

  /** Called while other clocks prove this one wrong, so that its jump isn't confirmed. */
  doubt({ aheadMs }: ClockDoubt): void {
    // A clock that was wrong from the start has never jumped, so its error has to count as a jump.
    if (aheadMs !== undefined && !this.jump)
      this.offsetMs = this.clock.wallClock() - aheadMs - this.clock.now();
    if (this.jump) this.jump.seenAt = this.clock.now();
  }

  read(): TimeBounds {
    const now = this.clock.now();
    const time = this.clock.wallClock();
    const offsetMs = time - now;
    const before = this.jump;
    if (Math.abs(offsetMs - this.offsetMs) <= JUMP_MS) this.jump = undefined;
    else if (!before || Math.abs(offsetMs - before.offsetMs) > JUMP_MS) this.jump = { offsetMs, seenAt: now };
    else if (now - before.seenAt >= CONFIRM_MS) this.jump = undefined;
    if (this.jump !== before) {
      this.changes++;
      this.changedAt = now;
    }
    if (!this.jump) this.offsetMs = offsetMs;
    const confirmed = this.jump ? now + this.offsetMs : time;
    return { earliest: Math.min(time, confirmed), latest: Math.max(time, confirmed), confirmed };
  }
}
