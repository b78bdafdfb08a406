/** The approximate number of recent moves covered by the average move duration. */
const MEAN_MOVES = 16;

/**
 * Measures how long moves take, and computes how many must run concurrently for all of them to finish before a deadline. If
 * workers start slowly, moving them one by one would leave some behind.
 */
export class MovePace {
  /** The average duration of recent moves, or 0 before the first one. */
  meanMs = 0;

  moved(pausedMs: number): void {
    this.meanMs += (pausedMs - this.meanMs) / (this.meanMs === 0 ? 1 : MEAN_MOVES);
  }

  /**
   * Returns how many concurrent moves are needed to move the remaining workers (`left`) in the remaining time
   * (`leftMs`). Returns 0 before the first move.
   */
  needed(left: number, leftMs: number): number {
    return Math.ceil((left * this.meanMs) / Math.max(1, leftMs));
  }

  /**
   * Resets the average after a membership change, because timings for the old target don't apply to the new
   * one.
   */
  reset(): void {
    this.meanMs = 0;
  }
}
