import { HourlyCounts } from './hourly-counts.js';

/** A step's name can contain an ID, so the causes need a limit. */
const MAX_CAUSES = 200;
const OTHER_CAUSE = 'other code failed';

/** The restarts of the last hour that have one cause. */
export interface RestartReport {
  readonly type: string;
  /** See `DispatchObserver.instanceDiscarded`. */
  readonly cause: string;
  readonly count: number;
  /** The worker that has restarted last. */
  readonly name: string;
}

/** Counts the restarts after failed handlers, by worker type and handler. */
export class RestartCounts {
  private readonly recent = new HourlyCounts();
  private readonly latest = new Map<string, Omit<RestartReport, 'count'>>();

  /** @param now monotonic time in milliseconds */
  add(type: string, name: string, given: string, now: number): void {
    const { latest } = this;
    const cause = latest.size < MAX_CAUSES || latest.has(`${type}\n${given}`) ? given : OTHER_CAUSE;
    latest.set(`${type}\n${cause}`, { type, cause, name });
    this.recent.add(`${type}\n${cause}`, now);
  }

  lastHour(now: number): RestartReport[] {
    return Array.from(this.recent.sums(now), ([key, count]) => ({ ...this.latest.get(key)!, count }));
  }
}
