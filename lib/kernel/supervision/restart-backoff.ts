// Counts the failures of local workers and computes their restart backoff. A worker that failed while running
// is treated differently from one that failed to start, which may just be waiting for a resource to recover.
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { Supervision } from '../workers/api/worker-definition.interface.js';

/** The backoff before the first restart. Every backoff has ±50% jitter. */
const FIRST_BACKOFF_MS = 100;
/** The maximum backoff. A worker that keeps failing to start is retried twice a minute. */
const MAX_BACKOFF_MS = 30_000;
/** The backoff multiplier for a worker that fails while running. */
const FAILURE_FACTOR = 2;
/**
 * The backoff multiplier for a failed start. A factor of 1.5 lets a worker recover from an outage within
 * about half the outage's duration.
 */
const FAILED_START_FACTOR = 1.5;
/** How long a worker must run without failing before its backoff resets. */
const RECOVERED_AFTER_MS = 2 * MAX_BACKOFF_MS;
/**
 * The maximum number of failures recorded per worker. Because of the backoff, this many failures span more
 * than an hour.
 */
const MAX_FAILURES = 1_000;
/**
 * The maximum number of workers whose failures are remembered. Each record expires after
 * `FORGOTTEN_AFTER_MS`.
 */
const MAX_WORKERS = 100_000;
const FORGOTTEN_AFTER_MS = 3_600_000;

interface Failures {
  /**
   * The times at which the running worker failed during the last `withinMs`, which is set by its restart
   * policy.
   */
  readonly recentFailures: readonly number[];
  /** How many times the worker has failed while running since the backoff was last reset. */
  readonly consecutiveFailures: number;
  /** When the worker last failed while running. */
  readonly failedAt: number;
  /** The number of consecutive failed starts. */
  readonly failedStarts: number;
  /** Why the worker isn't running. Cleared once it starts. */
  readonly reason: string | undefined;
  readonly updatedAt: number;
}

const NO_FAILURES: Failures = {
  recentFailures: [],
  consecutiveFailures: 0,
  failedAt: -Infinity,
  failedStarts: 0,
  reason: undefined,
  updatedAt: -Infinity,
};

export class RestartBackoff {
  /** Failures by registration, least recently updated first. */
  private readonly failures = new Map<string, Failures>();

  constructor(private readonly runtime: Runtime) {}

  /** The number of workers whose failures are remembered. */
  get size(): number {
    return this.failures.size;
  }

  /**
   * Records the failure of a running worker. `reason` is remembered until the worker restarts.
   *
   * @returns the backoff in milliseconds, or `undefined` if the worker has exceeded its type's restart limit
   */
  workerFailed(
    registration: string,
    reason: string,
    { restart, maxRestarts, withinMs }: Supervision,
  ): number | undefined {
    const now = this.runtime.calendar.now();
    const before = this.failures.get(registration) ?? NO_FAILURES;
    const hasRecovered = now - before.failedAt > Math.max(withinMs, RECOVERED_AFTER_MS);
    const recentFailures = [
      ...before.recentFailures.filter((at) => at > now - withinMs).slice(-MAX_FAILURES),
      now,
    ];
    const consecutiveFailures = hasRecovered ? 1 : before.consecutiveFailures + 1;
    if (restart === 'transient' && recentFailures.length > Math.min(maxRestarts, MAX_FAILURES)) {
      this.failures.delete(registration);
      return undefined;
    }
    this.remember(registration, { ...before, recentFailures, consecutiveFailures, failedAt: now, reason });
    return this.backoffMs(consecutiveFailures, FAILURE_FACTOR);
  }

  /**
   * Records a failed start.
   *
   * @param minMs the minimum backoff, which spreads out retries if many workers are failing
   * @returns the number of consecutive failed starts, and the backoff in milliseconds
   */
  startFailed(
    registration: string,
    reason: string,
    minMs: number,
  ): { readonly attempt: number; readonly pauseMs: number } {
    const before = this.failures.get(registration) ?? NO_FAILURES;
    const attempt = before.failedStarts + 1;
    this.remember(registration, { ...before, failedStarts: attempt, reason });
    return { attempt, pauseMs: this.backoffMs(attempt, FAILED_START_FACTOR, minMs) };
  }

  /** Resets the count of failed starts once the worker is running. */
  workerRuns(registration: string): void {
    const before = this.failures.size > 0 ? this.failures.get(registration) : undefined;
    if (before?.reason === undefined) return;
    if (before.recentFailures.length > 0)
      this.remember(registration, { ...before, failedStarts: 0, reason: undefined });
    else this.failures.delete(registration);
  }

  /** Forgets a worker's failures, because their cause is gone. */
  reset(registration: string): void {
    this.failures.delete(registration);
  }

  /** Returns the reason for the worker's last failure, or `undefined` if it's running or has never failed. */
  whyNotRunning(registration: string): string | undefined {
    return this.failures.get(registration)?.reason;
  }

  /** Returns how often in a row the worker has failed to start, and why, or `undefined` if it hasn't. */
  failedStartsOf(registration: string): { readonly attempts: number; readonly reason: string } | undefined {
    const { failedStarts: attempts, reason } = this.failures.get(registration) ?? NO_FAILURES;
    return attempts > 0 && reason !== undefined ? { attempts, reason } : undefined;
  }

  private backoffMs(failures: number, factor: number, minMs = 0): number {
    const grownMs = FIRST_BACKOFF_MS * factor ** Math.min(failures - 1, 16);
    return Math.min(Math.max(grownMs, minMs), MAX_BACKOFF_MS) * (0.5 + this.runtime.random());
  }

  private remember(registration: string, failures: Omit<Failures, 'updatedAt'>): void {
    const now = this.runtime.calendar.now();
    this.failures.delete(registration);
    this.failures.set(registration, { ...failures, updatedAt: now });
    for (const [oldest, { updatedAt }] of this.failures) {
      if (updatedAt > now - FORGOTTEN_AFTER_MS && this.failures.size <= MAX_WORKERS) return;
      this.failures.delete(oldest);
    }
  }
}
