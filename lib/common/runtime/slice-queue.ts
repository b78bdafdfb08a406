import type { Runtime } from './runtime.interface.js';
import { SLICE_MS } from './slices.js';

/** If other code takes longer than this in tick after tick, the jobs get as much time as the excess, up to `MAX_SLICE_MS`. */
const BUSY_TICK_MS = 10;
const MAX_SLICE_MS = 200;
/** The number of waits that are remembered, and for how long. */
const KEPT_WAITS = 4;
const KEPT_MS = 1_000;

/**
 * Schedules the slices of long jobs. All jobs share one time budget per tick, so ten jobs don't block the
 * event loop ten times as long. Reading from links is such a job, so on a busy node, a fixed budget would leave pings
 * and replica writes waiting behind unread calls.
 */
export class SliceQueue {
  private waiting: Array<() => void> = [];
  /** The end of this tick's budget, or `undefined` until a job first asks for it. */
  private endsAt: number | undefined;
  private isDue = false;
  /** Since when the next run has been waiting for other code, or when the last run ended. */
  private since = 0;
  /** How long the latest runs have waited. */
  private waits: number[] = [];

  constructor(private readonly runtime: Pick<Runtime, 'now' | 'defer'>) {}

  /**
   * Returns the time at which jobs must yield in this tick.
   *
   * @param beganAt when the calling job's slice started
   */
  endOf(beganAt: number): number {
    if (this.endsAt === undefined) {
      this.runLater();
      this.endsAt = beganAt + this.sliceMs;
    }
    return this.endsAt;
  }

  add(part: () => void): void {
    this.waiting.push(part);
    this.runLater();
  }

  private get sliceMs(): number {
    // The longest wait may have been a pause.
    const [, busyMs = 0] = this.waits.toSorted((one, other) => other - one);
    return Math.min(Math.max(busyMs - BUSY_TICK_MS, SLICE_MS), MAX_SLICE_MS);
  }

  private runLater(): void {
    if (this.isDue) return;
    this.isDue = true;
    const now = this.runtime.now();
    if (now - this.since > KEPT_MS) this.waits = [];
    this.since = now;
    this.runtime.defer(this.run);
  }

  /** Starts a new tick's budget and runs queued slices until it's spent. At least one slice runs. */
  private readonly run = (): void => {
    this.isDue = false;
    this.endsAt = undefined;
    const { waiting, runtime } = this;
    const now = runtime.now();
    if (this.waits.push(now - this.since) > KEPT_WAITS) this.waits.shift();
    this.since = now;
    if (waiting.length === 0) return;
    const end = this.endOf(now);
    this.waiting = [];
    let next = 0;
    try {
      do waiting[next++]!();
      while (next < waiting.length && runtime.now() < end);
    } finally {
      this.since = runtime.now();
      this.waiting = [...waiting.slice(next), ...this.waiting];
    }
  };
}
