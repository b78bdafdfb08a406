import { sharedNow } from './load.js';

/** The results of a `SteadyLoad`. */
export interface LoadReport {
  /** The number of successful calls. */
  readonly calls: number;
  /** The number of failed calls, by error code. */
  readonly failed: Readonly<Record<string, number>>;
  /** The highest call latency in milliseconds, which approximates the longest pause of any worker. */
  readonly longestMs: number;
  /** The number of acknowledged increments that are missing from the workers' totals. */
  readonly lost: number;
}

const TICK_MS = 1;
/** The maximum burst of calls when catching up after a stall. */
const MOST_AT_ONCE = 500;

/**
 * An open-loop load: it calls names round-robin at a fixed rate without waiting for replies. Unlike a closed
 * loop, it keeps sending during a worker's pause, so the pause shows in the latencies.
 */
export class SteadyLoad {
  private readonly acknowledged: Float64Array;
  private readonly failed: Record<string, number> = {};
  private readonly open = new Set<Promise<void>>();
  private readonly timer: NodeJS.Timeout;
  private readonly began = sharedNow();
  private sent = 0;
  private calls = 0;
  private longestMs = 0;

  constructor(
    private readonly names: readonly string[],
    private readonly perSecond: number,
    /** Increments a worker and returns its total. */
    private readonly add: (name: string, by: number) => Promise<number>,
  ) {
    this.acknowledged = new Float64Array(names.length);
    this.timer = setInterval(() => this.tick(), TICK_MS);
  }

  /** Resets the call count and the highest latency. */
  beginPhase(): void {
    this.longestMs = this.calls = 0;
  }

  /** Returns the call count and the highest latency since `beginPhase()`. */
  phase(): { readonly calls: number; readonly longestMs: number } {
    return { calls: this.calls, longestMs: this.longestMs };
  }

  /**
   * Stops the load, waits for the calls in flight, and checks the workers' totals against the acknowledged
   * calls.
   */
  async stop(): Promise<LoadReport> {
    clearInterval(this.timer);
    await Promise.all(this.open);
    const { calls, longestMs } = this;
    let lost = 0;
    for (let from = 0; from < this.names.length; from += MOST_AT_ONCE) {
      const some = this.names.slice(from, from + MOST_AT_ONCE);
      const totals = await Promise.all(some.map((name) => this.add(name, 0)));
      totals.forEach((total, index) => {
        // A total can be higher than expected, because a failed call may still have been handled.
        lost += Math.max(0, (this.acknowledged[from + index] ?? 0) - total);
      });
    }
    return { calls, failed: this.failed, longestMs, lost };
  }

  private tick(): void {
    const due = Math.floor(((sharedNow() - this.began) / 1000) * this.perSecond);
    const most = Math.min(due, this.sent + MOST_AT_ONCE);
    while (this.sent < most) this.send(this.sent++ % this.names.length);
    // Drop any remaining backlog, because the rate matters and the total doesn't.
    this.sent = due;
  }

  private send(index: number): void {
    const at = sharedNow();
    const call: Promise<void> = this.add(this.names[index] ?? '', 1).then(
      () => {
        this.acknowledged[index]! += 1;
        this.calls++;
        this.longestMs = Math.max(this.longestMs, sharedNow() - at);
        this.open.delete(call);
      },
      (error: Error & { code?: string }) => {
        const code = error.code ?? error.name;
        this.failed[code] = (this.failed[code] ?? 0) + 1;
        this.open.delete(call);
      },
    );
    this.open.add(call);
  }
}
