// Tracks moves that failed in the worker's own code, and schedules retries with exponential backoff. The
// cause is often temporary, such as a database that the target can't reach yet.
import { backoffMs } from '../../common/runtime/backoff.js';
import { NameTimers } from '../supervision/name-timers.js';
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { MoveOutcome } from './outgoing-moves.js';

/** The initial retry delay. It doubles with each failure, and has up to 50% jitter added. */
const FIRST_BACKOFF_MS = 1_000;
const MAX_BACKOFF_MS = 30_000;
/**
 * The minimum backoff, as a multiple of how long the failed move paused the worker. Without this minimum,
 * repeated attempts could leave the worker almost no time to handle messages.
 */
const MIN_WORKING_FACTOR = 5;

interface Failure {
  /** The number of consecutive failed moves. */
  readonly attempt: number;
  readonly kind: MoveOutcome['kind'];
  readonly reason: string;
  /** How long the attempt paused the worker. */
  readonly pausedMs: number;
}

export class FailedMoves {
  private readonly failures = new Map<string, Failure>();
  private readonly backoffs: NameTimers;

  constructor(
    private readonly runtime: Runtime,
    /** Called when a backoff ends, to recheck the worker's placement. */
    private readonly retry: (name: string) => void,
  ) {
    this.backoffs = new NameTimers(runtime);
  }

  /** Records a failed move, and returns the number of consecutive failures. */
  countFailure(name: string, kind: MoveOutcome['kind'], reason: string, pausedMs: number): number {
    const attempt = (this.failures.get(name)?.attempt ?? 0) + 1;
    this.failures.set(name, { attempt, kind, reason, pausedMs });
    return attempt;
  }

  lastOf(name: string): Failure | undefined {
    return this.failures.get(name);
  }

  /** Clears a worker's failures. Called when it has moved, has stopped, or no longer needs to move. */
  forget(name: string): void {
    if (this.failures.size > 0) this.failures.delete(name);
  }

  isBackingOff(name: string): boolean {
    return this.backoffs.has(name);
  }

  /** Schedules the next attempt, and returns its delay in milliseconds. */
  backOff(name: string): number {
    const { attempt = 1, pausedMs = 0 } = this.failures.get(name) ?? {};
    const grownMs =
      backoffMs(FIRST_BACKOFF_MS, attempt - 1, MAX_BACKOFF_MS) * (1 + this.runtime.random() / 2);
    const delayMs = Math.min(Math.max(grownMs, MIN_WORKING_FACTOR * pausedMs), MAX_BACKOFF_MS);
    this.backoffs.set(name, delayMs, () => this.retry(name));
    return delayMs;
  }

  /**
   * Cancels all backoffs and forgets workers that are gone. Called before every worker's placement is
   * rechecked.
   */
  endBackoffs(isHere: (name: string) => boolean): void {
    this.backoffs.cancelAll();
    for (const name of this.failures.keys()) if (!isHere(name)) this.failures.delete(name);
  }

  clear(): void {
    this.failures.clear();
  }
}
