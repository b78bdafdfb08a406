import type { Timer } from '../../../lib/common/runtime/runtime.interface.js';
import {
  seededRandom,
  type VirtualClocks,
  VirtualRuntime,
  type VirtualScheduler,
} from '../../../lib/common/runtime/virtual-runtime.js';

/** The most that the clocks can be ahead of the scheduler. They don't drift, because the scheduler catches up. */
const MAX_LEAD_MS = 8;
/** The longest time that passes before a reading. Monotonic readings are so frequent that they'd use up the lead. */
const MONOTONIC_STEP_MS = 0.02;
const WALL_STEP_MS = 0.7;

/** A runtime whose clocks advance between any two readings, as real ones do in synchronous code. */
export class CreepingRuntime extends VirtualRuntime {
  private reading = 0;
  /** Separate from the scheduler's, so that a new reading in the library doesn't change a run's other choices. */
  private readonly step: () => number;

  constructor(scheduler: VirtualScheduler, clocks: VirtualClocks | undefined, seed: number) {
    super(scheduler, clocks);
    this.step = seededRandom(seed);
  }

  override now(): number {
    return this.creep(MONOTONIC_STEP_MS);
  }

  /** Returns whole milliseconds, like `Date.now()`. With fractions, rounding up would hide most steps. */
  override wallClock(): number {
    this.creep(WALL_STEP_MS);
    return Math.floor(super.wallClock());
  }

  override after(ms: number, task: () => void): Timer {
    return super.after(ms + this.creep(0) - super.now(), task);
  }

  private creep(longestMs: number): number {
    const now = super.now();
    this.reading = Math.min(Math.max(this.reading, now) + longestMs * this.step(), now + MAX_LEAD_MS);
    return this.reading;
  }
}
