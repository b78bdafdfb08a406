import { monitorEventLoopDelay, type IntervalHistogram } from 'node:perf_hooks';
import { OwnDelays } from './own-delays.js';

/** A process's event loop delay and CPU usage during one measurement. */
export interface LoopDelay {
  readonly p99Ms: number;
  readonly maxMs: number;
  /** Like `p99Ms`, but excludes time spent waiting for a CPU. */
  readonly ownP99Ms: number;
  readonly ownMaxMs: number;
  /** CPU usage as a fraction of one core. */
  readonly cpu: number;
  readonly tookMs: number;
}

const RESOLUTION_MS = 1;

/** Measures this process's event loop delay. */
export class LoopDelayMeter {
  private readonly histogram: IntervalHistogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  private readonly own = new OwnDelays();
  private began = 0;
  private cpu = process.cpuUsage();

  start(): void {
    this.histogram.reset();
    this.histogram.enable();
    this.own.start();
    this.began = performance.now();
    this.cpu = process.cpuUsage();
  }

  stop(): LoopDelay {
    this.histogram.disable();
    const { user, system } = process.cpuUsage(this.cpu);
    const tookMs = performance.now() - this.began;
    return {
      p99Ms: this.histogram.percentile(99) / 1e6,
      maxMs: this.histogram.max / 1e6,
      ownP99Ms: this.own.stop(),
      ownMaxMs: this.own.maxMs,
      cpu: (user + system) / 1000 / tookMs,
      tookMs,
    };
  }
}
