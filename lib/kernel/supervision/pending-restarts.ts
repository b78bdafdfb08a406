// Schedules the restarts of failed workers. Workers that fail to start often depend on the same resource,
// such as a database. So once one worker of a type starts successfully, the others (its followers) skip the
// rest of their backoff.
import { FifoMap } from '../../common/collections/fifo-map.js';
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';
import type { Row } from '../registry/row.js';

/** The maximum number of workers that can be starting ahead of their backoff (followers) at once. */
const MAX_FOLLOWERS = 64;
/**
 * How many failed workers may skip their backoff after each successful start of their type. The number is
 * small so that a recovering resource isn't overloaded.
 */
const FOLLOWERS_PER_START = 2;
/**
 * How long a worker that skipped its backoff can take to start before it stops counting toward
 * `MAX_FOLLOWERS`.
 */
const FOLLOWER_TIMEOUT_MS = 10_000;
/** The average interval between start attempts, across all failing workers of a type. */
const ATTEMPT_INTERVAL_MS = 2;
/** How long no worker follows after one has joined the queue. Starts would slow down the drain that is sending more. */
const ARRIVALS_MS = 200;

interface PendingRestart {
  readonly registration: string;
  readonly type: string;
  readonly timer: Timer;
  /** True if the worker is only waiting for its turn, and hasn't failed. */
  isFirst?: true;
}

export class PendingRestarts {
  private readonly byName = new Map<string, PendingRestart>();
  /** The names of workers that failed to start, by type. */
  private readonly failedStarts = new Map<string, FifoMap<string, true>>();
  /** Workers that are starting ahead of their backoff, oldest first. */
  private readonly followers = new Map<string, { readonly registration: string; readonly since: number }>();
  /** The workers that messages are waiting for, while they wait for their turn. */
  private readonly called = new FifoMap<string, true>();
  private arrivedAt = -Infinity;

  constructor(
    private readonly runtime: Runtime,
    /** Called when a worker's restart is due. */
    private readonly restartDue: (name: string, registration: string) => void,
  ) {}

  get size(): number {
    return this.byName.size;
  }

  has({ name, registration }: Row): boolean {
    return this.byName.get(name)?.registration === registration;
  }

  /**
   * Returns the minimum backoff after a failed start. It grows with the number of failing workers of the
   * type, so that their retries don't crowd out other starts.
   */
  minBackoffMs(type: string): number {
    return (this.failedStarts.get(type)?.size ?? 0) * ATTEMPT_INTERVAL_MS;
  }

  /**
   * Schedules a restart after `pauseMs`.
   *
   * @param isFailedStart true if the worker failed to start. It can then restart early, once another worker
   * of its type succeeds.
   */
  schedule({ name, registration, type }: Row, pauseMs: number, isFailedStart: boolean): void {
    this.remove(name);
    const timer = this.runtime.after(pauseMs, () => this.remove(name, true));
    this.byName.set(name, { registration, type, timer });
    // A follower that fails while others succeed has its own problem, so it waits out its full backoff.
    const hasFollowed = this.followers.get(name)?.registration === registration;
    this.followers.delete(name);
    if (!isFailedStart || hasFollowed) return;
    const queue = this.failedStarts.get(type) ?? new FifoMap();
    this.failedStarts.set(type, queue);
    queue.set(name, true);
  }

  /** Queues a start behind the type's failed ones. It doesn't wait for them to succeed, because they may hang. */
  scheduleInTurn(row: Row, startMs: number): void {
    const intervalMs = Math.max(ATTEMPT_INTERVAL_MS, startMs / MAX_FOLLOWERS);
    this.schedule(row, (this.failedStarts.get(row.type)?.size ?? 0) * intervalMs, true);
    this.byName.get(row.name)!.isFirst = true;
    this.arrivedAt = this.runtime.now();
  }

  workerCalled(name: string): void {
    if (!this.byName.get(name)?.isFirst) return;
    this.called.set(name, true);
    this.startCalled();
  }

  cancel(row: Row): void {
    if (this.has(row)) this.remove(row.name);
  }

  /**
   * Called when a worker has started. Lets a few workers of the same type that failed to start skip the rest
   * of their backoff.
   */
  workerStarted({ name, type }: Row): void {
    if (this.followers.size > 0) this.followers.delete(name);
    if (this.called.size > 0) this.startCalled();
    const queue = this.failedStarts.size > 0 ? this.failedStarts.get(type) : undefined;
    if (!queue) return;
    const now = this.runtime.now();
    if (now - this.arrivedAt < ARRIVALS_MS) return;
    this.dropSlowFollowers(now);
    for (let started = 0; started < FOLLOWERS_PER_START && this.followers.size < MAX_FOLLOWERS; started++) {
      const [next] = queue.takeFirst() ?? [];
      if (next === undefined) break;
      this.follow(next, now);
    }
    if (queue.size === 0) this.failedStarts.delete(type);
  }

  /** As in a failover, called workers have as many places again. */
  private startCalled(): void {
    const now = this.runtime.now();
    this.dropSlowFollowers(now);
    while (this.called.size > 0 && this.followers.size < 2 * MAX_FOLLOWERS)
      this.follow(this.called.takeFirst()![0], now);
  }

  private follow(name: string, now: number): void {
    const restart = this.byName.get(name);
    if (!restart) return;
    this.followers.set(name, { registration: restart.registration, since: now });
    // Most starts are synchronous, so without deferring, each would be nested inside the previous one.
    this.runtime.defer(() => {
      if (this.byName.get(name) === restart) this.remove(name, true);
    });
  }

  private dropSlowFollowers(now: number): void {
    for (const [name, { since }] of this.followers) {
      if (now - since < FOLLOWER_TIMEOUT_MS) return;
      this.followers.delete(name);
    }
  }

  private remove(name: string, isDue = false): void {
    const restart = this.byName.get(name);
    if (!restart) return;
    restart.timer.cancel();
    this.byName.delete(name);
    this.called.delete(name);
    const queue = this.failedStarts.get(restart.type);
    queue?.delete(name);
    if (queue?.size === 0) this.failedStarts.delete(restart.type);
    if (isDue) this.restartDue(name, restart.registration);
  }
}
