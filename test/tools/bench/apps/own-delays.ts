import { closeSync, openSync, readSync } from 'node:fs';

const INTERVAL_MS = 1;

/**
 * Measures the event loop delay that the process causes itself, excluding time spent waiting for a CPU. This
 * is the delay that it would have with a core of its own. Only Linux reports the wait, so on other systems,
 * the wait is included.
 */
export class OwnDelays {
  private readonly text = Buffer.alloc(64);
  private file: number | undefined;
  private timer: NodeJS.Timeout | undefined;
  private delays: number[] = [];
  private lastAt = 0;
  private lastWaited = 0;

  start(): void {
    this.file ??= openedSchedule();
    this.delays = [];
    this.lastAt = performance.now();
    this.lastWaited = this.waited();
    this.timer = setInterval(() => this.tick(), INTERVAL_MS);
  }

  /** Returns the 99th percentile of the delay in milliseconds. */
  stop(): number {
    clearInterval(this.timer);
    if (this.file !== undefined) closeSync(this.file);
    this.file = undefined;
    const sorted = this.delays.toSorted((a, b) => a - b);
    return sorted[Math.floor(sorted.length * 0.99)] ?? 0;
  }

  /** The longest delay since the last `start()`, in milliseconds. */
  get maxMs(): number {
    return this.delays.reduce((longest, delay) => Math.max(longest, delay), 0);
  }

  private tick(): void {
    const now = performance.now();
    const waited = this.waited();
    this.delays.push(now - this.lastAt - INTERVAL_MS - (waited - this.lastWaited));
    this.lastAt = now;
    this.lastWaited = waited;
  }

  /** Returns the total milliseconds that the main thread has waited for a CPU. */
  private waited(): number {
    if (this.file === undefined) return 0;
    const length = readSync(this.file, this.text, 0, this.text.length, 0);
    return Number(this.text.toString('latin1', 0, length).split(' ')[1]) / 1e6;
  }
}

function openedSchedule(): number | undefined {
  try {
    return openSync('/proc/thread-self/schedstat', 'r');
  } catch {
    return undefined;
  }
}
