// Wakes sleeping workers when their reminders are due. One node polls the store for the whole cluster, and
// each worker starts on its owner. After a full cluster restart, many reminders can be due at once, so
// concurrent wake-ups are limited.
//
// A running task stays overdue, so the list of due workers can start with thousands that are awake. A poll then reads
// only the end of the list, where new entries appear, and one page of the rest.
import type { Members } from '../cluster/members.js';
import type { StoreConnection } from '../durability/store/store-connection.js';
import { UnknownWorkerTypeError } from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import { LimitedLogger } from '../../common/runtime/limited-logger.js';
import { backoffMs } from '../../common/runtime/backoff.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { MAX_BATCH_NAMES } from '../../stores/index.js';
import type { RegistryCompleteness } from '../tracker/registry-completeness.js';
import type { RegistryIndex } from '../tracker/registry-index.js';
import type { Roster } from '../durability/store/roster.js';

/**
 * The store polling interval. A worker can wake early by up to this long, and then waits for its reminder's
 * exact due time.
 */
const POLL_MS = 1_000;
const MAX_WAKING = 64;
/**
 * The initial delay before retrying a worker that failed to start. It doubles with each consecutive failure.
 */
const RETRY_MS = 1_000;
const RETRY_MAX_MS = 60_000;
/**
 * The rate limit for warnings about workers that fail to wake. Thousands can fail for the same reason, and
 * must not exhaust the node's overall log rate limit.
 */
const WARNINGS_PER_MINUTE = 5;

export interface DueRemindersParts {
  readonly runtime: Runtime;
  readonly members: Members;
  readonly index: RegistryIndex;
  readonly storeConnection: Pick<StoreConnection, 'due'>;
  readonly roster: Pick<Roster, 'isActive'> | undefined;
  readonly logger: KernelLogger;
  readonly completeness: Pick<RegistryCompleteness, 'isComplete'>;
  /** Wakes a sleeping worker. Rejects if it fails to start. */
  wake(name: string): Promise<void>;
}

interface Failure {
  readonly count: number;
  readonly retryAt: number;
}

export class DueReminders {
  private readonly queue = new Set<string>();
  private readonly waking = new Set<string>();
  /** Workers that failed to wake, by name. An entry is kept only while the worker has a reminder due. */
  private failures = new Map<string, Failure>();
  /** Worker types already reported as not provided by any node. */
  private readonly missingTypes = new Set<string>();
  /** The length of the list at the last poll, or 0 if the next poll must read all of it. */
  private length = 0;
  /** The start of the page that the next poll reads in addition to the end of the list. */
  private sweepAt = 0;
  private readonly failureLogger: KernelLogger;

  constructor(private readonly parts: DueRemindersParts) {
    this.failureLogger = new LimitedLogger(parts.runtime, parts.logger, WARNINGS_PER_MINUTE, 'due reminders');
  }

  /** The number of workers that are waking or queued to wake. */
  get size(): number {
    return this.queue.size + this.waking.size;
  }

  /** True if this node polls for the cluster, and can tell which workers are asleep. */
  get isPoller(): boolean {
    const { members, completeness, roster } = this.parts;
    return (
      members.hasRole(({ hasStore }) => hasStore === true) &&
      completeness.isComplete &&
      roster?.isActive !== false
    );
  }

  /** Starts polling the store. Polling continues until the runtime is closed. */
  start(): void {
    this.parts.runtime.after(POLL_MS, () => void this.poll().finally(() => this.start()));
  }

  /** Queries the store once, and starts waking the workers that have a reminder due. */
  async poll(): Promise<void> {
    if (!this.isPoller || this.queue.size > 0) return;
    const failed = new Map<string, Failure>();
    // The overlap covers the entries that have left the list since the last poll.
    let skip =
      this.length > MAX_BATCH_NAMES && this.failures.size === 0 ? this.length - MAX_BATCH_NAMES / 2 : 0;
    this.length = 0;
    try {
      if (this.sweepAt >= skip) this.sweepAt = 0;
      if (skip > 0) {
        const { hasSleepers } = await this.readPage(this.sweepAt, failed);
        this.sweepAt += MAX_BATCH_NAMES;
        if (hasSleepers) skip = 0;
      }
      for (let count = MAX_BATCH_NAMES; count >= MAX_BATCH_NAMES; skip += count) {
        ({ count } = await this.readPage(skip, failed));
        if (count > 0) this.length = skip + count;
      }
      // Workers that have just been woken will leave the list, and may have been most of it.
      if (this.size > MAX_WAKING) this.length = 0;
      this.failures = failed;
      if (failed.size === 0 && this.size === 0) this.missingTypes.clear();
    } catch (error) {
      this.parts.logger.debug(`Failed to read due reminders from the store: ${messageOf(error)}`);
    }
  }

  /** Starts waking the sleeping workers on one page of the list, and adds their earlier failures to `failed`. */
  private async readPage(
    skip: number,
    failed: Map<string, Failure>,
  ): Promise<{ count: number; hasSleepers: boolean }> {
    const { storeConnection, index } = this.parts;
    const names = await storeConnection.due(POLL_MS, skip);
    const hasSleepers = names.some((name) => !index.get(name));
    for (const name of names) {
      const failure = this.failures.get(name);
      if (failure) failed.set(name, failure);
      this.wakeIfAsleep(name);
    }
    return { count: names.length, hasSleepers };
  }

  /** Starts waking a worker, unless it's running or has just failed to start. */
  wakeIfAsleep(name: string): void {
    const { index, runtime } = this.parts;
    const failure = this.failures.get(name);
    if (index.get(name) || this.waking.has(name) || runtime.calendar.now() < (failure?.retryAt ?? -Infinity))
      return;
    this.queue.add(name);
    this.wakeSome();
  }

  private wakeSome(): void {
    for (const name of this.queue) {
      if (this.waking.size >= MAX_WAKING) return;
      this.queue.delete(name);
      void this.wake(name);
    }
  }

  private async wake(name: string): Promise<void> {
    const { runtime, wake } = this.parts;
    this.waking.add(name);
    try {
      await wake(name);
      this.failures.delete(name);
    } catch (error) {
      const { count } = this.failures.get(name) ?? { count: 0 };
      const pauseMs = backoffMs(RETRY_MS, count, RETRY_MAX_MS);
      this.failures.set(name, { count: count + 1, retryAt: runtime.calendar.now() + pauseMs });
      this.report(name, error);
    } finally {
      this.waking.delete(name);
      this.wakeSome();
    }
  }

  private report(name: string, error: unknown): void {
    if (!(error instanceof UnknownWorkerTypeError)) {
      this.failureLogger.warn(`"${name}" has a due reminder but failed to start: ${messageOf(error)}`);
    } else if (!this.missingTypes.has(error.workerType)) {
      this.missingTypes.add(error.workerType);
      this.parts.logger.warn(
        `stored workers of type ${error.workerType}, such as "${name}", have due reminders, but no node provides that type: restore the class, or unregister its workers`,
      );
    }
  }
}
