import type { MemoryGauge, MemoryReading } from '../../../lib/common/runtime/memory-gauge.interface.js';

const LIMIT = 100;

/** A heap of 100 units. Like V8, it collects garbage when it has grown halfway to its limit since the last time. */
export class SimulatedHeap implements MemoryGauge {
  /** The most units that were ever needed at once. A real process would have crashed above 100. */
  peak = 0;
  forcedCollections = 0;
  /** The units beyond the limit that the garbage collector needs. */
  spare = 0;
  private needed = 0;
  private garbage = 0;
  private measured = 0;

  allocate(units: number): void {
    this.needed += units;
    this.peak = Math.max(this.peak, this.needed);
    if (this.needed + this.garbage >= (this.measured + LIMIT) / 2) this.collectGarbage();
  }

  free(units: number): void {
    this.needed -= units;
    this.garbage += units;
  }

  /** Allocates until this many units are needed, and collects garbage. */
  fillTo(units: number): void {
    this.allocate(units - this.needed);
    this.collectGarbage();
  }

  read(): MemoryReading {
    const used = (this.needed + this.garbage) / LIMIT;
    return {
      live: this.measured / LIMIT,
      liveOfAll: this.measured / (LIMIT + this.spare),
      used,
      limit: 'the simulated heap',
      needsCollection: false,
    };
  }

  collect(): void {
    this.forcedCollections++;
    this.collectGarbage();
  }

  close(): void {}

  private collectGarbage(): void {
    this.garbage = 0;
    this.measured = this.needed;
  }
}
