/** Handlers wait for live queries for at most this share of the time. */
const SHARE = 1 / 10;
/** The wait that an idle worker has saved up. It lets a few cheap queries see the state after every handler. */
const BURST_MS = 5;

/**
 * Limits how long a worker's handlers wait for its live queries. Once the budget is spent, handlers run back to back,
 * so a backlog of writes shares its evaluations. All times are monotonic.
 */
export class QueryBudget {
  /** The time at which the waits so far are paid off. */
  private paidAt = -Infinity;
  private waitingSince: number | undefined;

  /** True if a handler is waiting. */
  get isCharging(): boolean {
    return this.waitingSince !== undefined;
  }

  /** Called when the queries become stale. The budget grows without a limit only while they're waiting. */
  queriesDue(now: number): void {
    this.paidAt = Math.max(this.paidAt, now - BURST_MS / SHARE);
  }

  /** True if handlers may wait any longer. */
  isLeft(now: number): boolean {
    return this.paidAt + (now - (this.waitingSince ?? now)) / SHARE <= now;
  }

  startCharging(now: number): void {
    this.waitingSince ??= now;
  }

  stopCharging(now: number): void {
    this.paidAt += (now - (this.waitingSince ?? now)) / SHARE;
    this.waitingSince = undefined;
  }
}
