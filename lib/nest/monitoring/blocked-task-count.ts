// Counts the stuck and quarantined tasks for the metrics. A scrape can't wait for the store, so it gets the latest count and
// starts the next one. A node that nobody scrapes never searches.
import { messageOf } from '../../common/errors/thrown.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';

const INTERVAL_MS = 30_000;

export class BlockedTaskCount {
  private latest: number | undefined;
  private nextAt = -Infinity;

  constructor(
    private readonly parts: { readonly runtime: Pick<Runtime, 'now'>; readonly logger: KernelLogger },
    private readonly count: () => Promise<number>,
  ) {}

  /** Returns `undefined` until the first count has finished. */
  read(): number | undefined {
    if (this.parts.runtime.now() >= this.nextAt) void this.refresh();
    return this.latest;
  }

  private async refresh(): Promise<void> {
    const { runtime, logger } = this.parts;
    this.nextAt = Infinity;
    try {
      this.latest = await this.count();
    } catch (error) {
      // An outage has its own metric, and repairs no task, so the last count stands.
      logger.debug(`Failed to count the stuck tasks: ${messageOf(error)}`);
    }
    this.nextAt = runtime.now() + INTERVAL_MS;
  }
}
