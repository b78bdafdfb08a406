// Wakes sleeping workers when their reminders are due. One node polls the store for the whole cluster, and
// each worker starts on its owner. After a full cluster restart, many reminders can be due at once, so
// they take turns in a `WakeQueue`.
//
// A running task stays overdue, so the list of due workers can start with thousands that are awake, or queued. A poll then reads
// only the end of the list, where new entries appear, and one page of the rest.
import type { Members } from '../cluster/members.js';
import type { StoreConnection } from '../durability/connection/store-connection.js';
import { UnknownWorkerTypeError, WorkerNotFoundError } from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import { LimitedLogger } from '../../common/runtime/limited-logger.js';
import { backoffMs } from '../../common/runtime/backoff.js';
import type { KernelLogger, Runtime } from '../../common/runtime/runtime.interface.js';
import { type DueRow, MAX_BATCH_NAMES, type ScannedRow } from '../../stores/index.js';
import type { RegistryCompleteness } from '../registry/registry-completeness.js';
import type { RegistryIndex } from '../registry/registry-index.js';
import type { Roster } from '../durability/roster/roster.js';
import type { UnlinkedClusters } from '../durability/roster/unlinked-clusters.js';
import type { Placements } from '../distribution/placements.js';
import type { SwarmEventContent } from '../../common/events/index.js';
import { isUnreadableState } from '../workers/fields/unreadable-state.error.js';
import { WakeQueue } from './wake-queue.js';

/**
 * The store polling interval. A worker can wake early by up to this long, and then waits for its reminder's
 * exact due time.
 */
const POLL_MS = 1_000;
/** How many rows at the end of the list each poll reads again, because their workers may have fallen asleep since. */
const OVERLAP_ROWS = MAX_BATCH_NAMES / 2;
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
  readonly placements: Pick<Placements, 'eligible'>;
  readonly storeConnection: Pick<StoreConnection, 'due'>;
  readonly roster: Pick<Roster, 'isActive'> | undefined;
  readonly unlinkedClusters: Pick<UnlinkedClusters, 'isAny' | 'look' | 'have'> | undefined;
  readonly logger: KernelLogger;
  readonly completeness: Pick<RegistryCompleteness, 'isComplete'>;
  /** Wakes a sleeping worker. Rejects if it fails to start. */
  wake(name: string): Promise<void>;
  emit(event: SwarmEventContent): void;
}

/** A sleeping worker that has something due, but has failed to start. */
export interface FailedWake {
  readonly name: string;
  readonly attempts: number;
  readonly reason: string;
}

interface Failure {
  readonly reason: string;
  readonly count: number;
  readonly retryAt: number;
  /** Set for a group member, which the poll doesn't list. */
  readonly memberType: string | undefined;
}

export class DueReminders {
  private readonly queue: WakeQueue;
  /** Group members have their own queue, so that no reminder waits behind them. */
  private readonly memberQueue: WakeQueue;
  /** Workers that failed to wake, by name. An entry is kept only while the worker has a reminder due, or is in a group. */
  private readonly failures = new Map<string, Failure>();
  /** Worker types already reported as not provided by any node. */
  private readonly missingTypes = new Set<string>();
  /** The row before the end of the list, or `undefined` if the next poll must read all of it. */
  private tail: DueRow | undefined;
  /** The row before the page that the next poll reads in addition to the end of the list. */
  private sweep: DueRow | undefined;
  /** True if workers had to queue since the whole list was last read. Some may not have fit. */
  private hadBacklog = false;
  private readonly failureLogger: KernelLogger;

  constructor(private readonly parts: DueRemindersParts) {
    this.failureLogger = new LimitedLogger(parts.runtime, parts.logger, WARNINGS_PER_MINUTE, 'due reminders');
    const hostsOf = (type: string): number => parts.placements.eligible(type).length;
    this.queue = new WakeQueue(hostsOf, (name) => this.wake(name));
    this.memberQueue = new WakeQueue(hostsOf, (name, type) => this.wake(name, type));
  }

  /** The number of workers that are waking or queued to wake. */
  get size(): number {
    return this.queue.size + this.memberQueue.size;
  }

  get hasQueuedMembers(): boolean {
    return this.memberQueue.queued > 0;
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

  /** Lists the workers that are still asleep because they've failed to start. Only the poller knows any. */
  failedWakes(): FailedWake[] {
    const { failures, parts } = this;
    if (failures.size === 0 || !this.isPoller) return [];
    return [...failures].flatMap(([name, { count, reason }]) =>
      parts.index.get(name)?.isRunning ? [] : { name, attempts: Math.max(count, 1), reason },
    );
  }

  /** Starts polling the store. Polling continues until the runtime is closed. */
  start(): void {
    this.parts.runtime.after(POLL_MS, () => void this.poll().finally(() => this.start()));
  }

  /** Called when a node is up. It may be able to start the workers that have failed to, so their backoff ends. */
  nodeUp(): void {
    for (const [name, failure] of this.failures)
      this.failures.set(name, { ...failure, count: 0, retryAt: -Infinity });
  }

  /** Called when a crash has left workers asleep. Their running tasks can be anywhere in the list. */
  readAllAgain(): void {
    this.tail = undefined;
    this.hadBacklog = true;
  }

  /** Queries the store once, and starts waking the workers that have a reminder due. */
  async poll(): Promise<void> {
    const { queue, failures } = this;
    if (!this.isPoller) {
      this.memberQueue.clear();
      return queue.clear();
    }
    for (const [name, { memberType: type }] of failures) {
      if (type === undefined) continue;
      if (this.parts.index.get(name)?.isRunning) failures.delete(name);
      else this.wakeIfAsleep({ name, type }, true);
    }
    if (queue.queued === 0 && (this.hadBacklog || failures.size > 0)) this.tail = undefined;
    try {
      if (this.tail) await this.sweepOn();
      await this.readTail();
      if (failures.size === 0 && this.size === 0) this.missingTypes.clear();
    } catch (error) {
      this.parts.logger.debug(`Failed to read due reminders from the store: ${messageOf(error)}`);
    }
  }

  /** Reads the next page of the list, and continues for as long as it finds workers to wake. */
  private async sweepOn(): Promise<void> {
    for (let hasWoken = true; hasWoken;) {
      const page = await this.wakePage(this.parts.storeConnection.due(POLL_MS, this.sweep));
      this.sweep = page.rows[MAX_BATCH_NAMES - 1];
      hasWoken = page.hasWoken && this.sweep !== undefined;
    }
  }

  /** Reads from `tail` to the end of the list. */
  private async readTail(): Promise<void> {
    let after = this.tail;
    const unlisted = new Set(after ? [] : this.failures.keys());
    if (!after) this.hadBacklog = false;
    let last: DueRow[] = [];
    do {
      const { rows } = await this.wakePage(this.parts.storeConnection.due(POLL_MS, after));
      for (const { name } of rows) unlisted.delete(name);
      last = [...last, ...rows].slice(-MAX_BATCH_NAMES - 1);
      // A list that fits on a page needs no tail. After an error, the next poll continues from here.
      if (last.length > (this.tail ? OVERLAP_ROWS : MAX_BATCH_NAMES)) this.tail = last.at(-OVERLAP_ROWS - 1);
      after = rows[MAX_BATCH_NAMES - 1];
    } while (after);
    if (last.length === 0) this.tail = undefined;
    for (const name of unlisted) if (!this.failures.get(name)?.memberType) this.failures.delete(name);
  }

  /** Starts waking the sleeping workers on one page of due reminders, or of group members. */
  async wakePage(
    page: Promise<DueRow[]>,
    areMembers = false,
  ): Promise<{ rows: DueRow[]; hasWoken: boolean }> {
    const rows = await page;
    const { unlinkedClusters, index } = this.parts;
    // A worker that seems asleep may be running on a node that has only just started.
    if (unlinkedClusters && rows.some(({ name }) => !index.get(name))) await unlinkedClusters.look();
    let hasWoken = false;
    for (const row of rows) hasWoken = this.wakeIfAsleep(row, areMembers) || hasWoken;
    if (!areMembers) this.hadBacklog ||= this.queue.queued > 0;
    return { rows, hasWoken };
  }

  /** Starts waking a worker, unless it's running or has just failed to start. Returns true if it did. */
  wakeIfAsleep({ name, type }: ScannedRow, isMember = false): boolean {
    const { index, runtime } = this.parts;
    const isBackingOff = runtime.calendar.now() < (this.failures.get(name)?.retryAt ?? -Infinity);
    return !index.get(name) && !isBackingOff && (isMember ? this.memberQueue : this.queue).add(name, type);
  }

  private async wake(name: string, memberType?: string): Promise<void> {
    const { runtime, wake, unlinkedClusters } = this.parts;
    try {
      const isTaken = unlinkedClusters?.isAny && (await unlinkedClusters.have(name, true));
      if (!isTaken) await wake(name);
      this.failures.delete(name);
    } catch (error) {
      if (memberType && error instanceof WorkerNotFoundError) return void this.failures.delete(name);
      const { count } = this.failures.get(name) ?? { count: 0 };
      const reason = messageOf(error);
      const pauseMs = backoffMs(RETRY_MS, count, RETRY_MAX_MS);
      this.failures.set(name, {
        reason,
        count: count + 1,
        retryAt: runtime.calendar.now() + pauseMs,
        memberType,
      });
      this.report(name, error, count + 1);
    }
  }

  private report(name: string, error: unknown, attempt: number): void {
    // It has probably been unregistered since the poll.
    if (error instanceof WorkerNotFoundError && attempt === 1) return;
    if (isUnreadableState(error)) {
      const reason = `${messageOf(error)}. Its reminders and tasks wait until you deploy code that can read it`;
      this.failureLogger.warn(`A reminder or task is due, but ${reason}`);
      this.parts.emit({ type: 'reminder-failed', name, pattern: '', attempt, reason });
    } else if (!(error instanceof UnknownWorkerTypeError)) {
      this.failureLogger.warn(
        `"${name}" has a due reminder or is in a group, but failed to start: ${messageOf(error)}`,
      );
    } else if (!this.missingTypes.has(error.workerType)) {
      this.missingTypes.add(error.workerType);
      this.parts.logger.warn(
        `stored workers of type ${error.workerType}, such as "${name}", have due reminders or are in a group, but no node provides that type: restore the class, give a renamed one @SwarmWorker({ type: '${error.workerType}' }), or unregister its workers, which deletes their state`,
      );
    }
  }
}
