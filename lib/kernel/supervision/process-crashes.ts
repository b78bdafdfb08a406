// Delays the restart of a worker that crashed a process, so that it can't take down one node after another.
// The delay is ten seconds after the first crash and an hour after the second. The crashing process records
// the crash in the worker's row, where the next host finds it. If it has no peer, it saves the record in the
// store before it exits.
import { truncate } from '../../common/errors/truncate.js';
import { messageOf } from '../../common/errors/thrown.js';
import { keepLatest } from '../../common/collections/keep-latest.js';
import type { Timer } from '../../common/runtime/runtime.interface.js';
import { withTimeout } from '../../common/runtime/with-timeout.js';
import { describeCrashes } from '../registry/blocked-worker.js';
import type { RegistryIndex } from '../registry/registry-index.js';
import type { Row } from '../registry/row.js';
import type { Crashes } from '../../protocol/row-content.js';
import { NameTimers } from './name-timers.js';
import type { StoredCrashes } from './stored-crashes.js';
import type { Supervisor } from './supervisor.js';
import type { RegistrationParts } from '../registration/registration-parts.js';

/** The restart delay after the first crash. */
const RESTART_DELAY_MS = 10_000;
/** The number of process crashes after which a worker is blocked from restarting. */
const MAX_CRASHES = 2;
/** How long a worker stays blocked before it gets another attempt. */
const BLOCKED_MS = 3_600_000;
/** How long a crash counts against a worker: an hour of being blocked, plus an hour of running. */
const FORGIVEN_AFTER_MS = 2 * BLOCKED_MS;
/**
 * How long the process must keep running after an uncaught error for the error to count as handled rather
 * than as a crash.
 */
const SURVIVED_AFTER_MS = 10_000;
/**
 * The minimum interval between crash reports for one worker. It matters only if the process survives its
 * uncaught errors.
 */
const REPORT_INTERVAL_MS = 1_000;
/** How long a crashing process waits for the store. */
const SAVED_WITHIN_MS = 2_000;
/** The maximum length of the error message in a crash record, which is replicated with the row. */
const MAX_REASON_CHARS = 300;
/** The maximum number of entries in `startTimes`. */
const MAX_START_TIMES = 1_000;

/** An uncaught error from a worker, which may or may not crash the process. */
interface UncaughtError {
  /** The row's crash record before this error, restored if the process survives. */
  readonly previousCrashes: Crashes | undefined;
  readonly reportedAt: number;
  readonly survivalTimer: Timer;
}

type CrashParts = Pick<
  RegistrationParts,
  | 'runtime'
  | 'clock'
  | 'rows'
  | 'logPublisher'
  | 'emit'
  | 'logger'
  | 'history'
  | 'rowSettled'
  | 'membership'
  | 'isStored'
>;

export class ProcessCrashes {
  /**
   * Uncaught errors from the last `SURVIVED_AFTER_MS`, which may still crash the process, by registration.
   */
  private readonly uncaught = new Map<string, UncaughtError>();
  /**
   * For each registration, the timestamp of its last crash and the earliest time it may restart. The restart
   * time is monotonic, because clocks can differ between machines.
   */
  private readonly startTimes = new Map<string, { readonly at: number; readonly until: number }>();
  /** Timers that recheck each delayed worker. */
  private readonly timers: NameTimers;

  constructor(
    private readonly parts: CrashParts,
    private readonly stored: StoredCrashes | undefined,
    private readonly supervisor: Pick<Supervisor, 'requestFailure'>,
  ) {
    this.timers = new NameTimers(parts.runtime);
  }

  /**
   * Records an uncaught error from a worker's code as a crash. Such an error usually terminates the process,
   * so the record is sent to peers before this method returns. It's retracted if the process survives.
   */
  recordUncaughtError(name: string, error: unknown): void {
    const { runtime, clock, rows, logPublisher } = this.parts;
    const row = rows.get(name);
    // Pinned and temporary workers don't restart elsewhere, so peers don't need to know.
    if (!row?.outlivesNode) return;
    const { registration } = row;
    const known = this.uncaught.get(registration);
    const now = runtime.now();
    if (known && now - known.reportedAt < REPORT_INTERVAL_MS) return;
    const previousCrashes = known ? known.previousCrashes : row.crashes;
    known?.survivalTimer.cancel();
    const survivalTimer = runtime.after(SURVIVED_AFTER_MS, () => this.processSurvived(name, registration));
    this.uncaught.set(registration, { previousCrashes, reportedAt: now, survivalTimer });
    const reason = truncate(messageOf(error), MAX_REASON_CHARS);
    const count = previousCrashes && this.isRecent(previousCrashes) ? previousCrashes.count + 1 : 1;
    rows.setCrashes(row, { count, at: clock.next(), reason, isBlocked: false });
    logPublisher.log.flush();
  }

  /**
   * Saves the record of an error that ends the process, if the worker is stored and no peer has got it. Call it after
   * `recordUncaughtError`. Returns `undefined` if there's nothing to wait for, and never rejects.
   */
  saveCrash(name: string): Promise<void> | undefined {
    const { runtime, rows, membership, isStored, logger } = this.parts;
    const { stored } = this;
    const row = rows.get(name);
    const [peer] = membership.members.linkedIds();
    if (!stored || !row?.crashes || !isStored(row.type) || peer !== undefined) return undefined;
    const { registration, fence, crashes } = row;
    const saved = withTimeout(runtime, SAVED_WITHIN_MS, `no reply within ${SAVED_WITHIN_MS} ms`, () =>
      stored.add(registration, crashes, (record) => this.isRecent(record)),
    );
    // The error may have interrupted a change, which must not be saved in the meantime.
    this.supervisor.requestFailure(name, fence, new Error(crashes.reason));
    return saved.catch((error: unknown) =>
      logger.error(
        `"${name}" is crashing this process, and that couldn't be saved: ${messageOf(error)}. It may crash the next one too`,
      ),
    );
  }

  /** Like `delaysStart`, for the record that an earlier process has left in the store. */
  async delaysStoredStart(row: Row): Promise<boolean> {
    const { rows } = this.parts;
    const crashes = await this.stored?.find(row.registration);
    if (!crashes || !rows.has(row)) return false;
    if (crashes.at > (row.crashes?.at ?? 0)) rows.setCrashes(row, crashes);
    return this.delaysStart(row);
  }

  /**
   * Copies a newer crash record from another node's row. If a worker crashes the target of its move, only the
   * target's row records the crash.
   */
  mergeCrashes({ name, registration, crashes }: Row): void {
    const own = this.parts.rows.get(name);
    if (!crashes || own?.registration !== registration) return;
    if (crashes.at > (own.crashes?.at ?? 0)) this.parts.rows.setCrashes(own, crashes);
  }

  /**
   * Returns true if a local worker must wait before it starts on any node. If so, `rowSettled` is called when
   * the wait ends, and regularly until then, so that the worker's replicas are looked after.
   */
  delaysStart(row: Row): boolean {
    // Ignore an error that this process has survived so far.
    const uncaught = this.uncaught.get(row.registration);
    const crashes = uncaught ? uncaught.previousCrashes : row.crashes;
    if (!crashes) return false;
    const remainingMs = this.remainingMs(row, crashes);
    if (remainingMs > 0) {
      if (isOverLimit(crashes) && !crashes.isBlocked && !row.isRunning) this.blockWorker(row, crashes);
      this.recheckLater(row, Math.min(remainingMs, RESTART_DELAY_MS));
      return true;
    }
    if (crashes.isBlocked) this.parts.rows.setCrashes(row, { ...crashes, isBlocked: false });
    return false;
  }

  /** Clears a local worker's crash record. */
  forgive(row: Row): void {
    this.uncaught.get(row.registration)?.survivalTimer.cancel();
    this.uncaught.delete(row.registration);
    if (!row.crashes) return;
    this.parts.rows.setCrashes(row, undefined);
    if (this.parts.isStored(row.type)) this.stored?.remove(row.registration);
  }

  /** Returns true if the worker must not start on any node, because it could crash another process. */
  isBlockedElsewhere(row: Row): boolean {
    const { crashes } = row;
    return crashes !== undefined && isOverLimit(crashes) && this.remainingMs(row, crashes) > 0;
  }

  private isRecent({ at }: Crashes): boolean {
    return -this.parts.clock.aheadMs(at) < FORGIVEN_AFTER_MS;
  }

  private remainingMs({ registration }: Row, { count, at }: Crashes): number {
    const { runtime, clock } = this.parts;
    const now = runtime.now();
    const known = this.startTimes.get(registration);
    if (known?.at === at) return known.until - now;
    const delayMs = count < MAX_CRASHES ? RESTART_DELAY_MS : BLOCKED_MS;
    const until = now + Math.min(delayMs, Math.max(0, delayMs + clock.aheadMs(at)));
    keepLatest(this.startTimes, registration, { at, until }, MAX_START_TIMES);
    return until - now;
  }

  private blockWorker(row: Row, crashes: Crashes): void {
    const { rows, emit, logger, history } = this.parts;
    const { name, type } = row;
    rows.setCrashes(row, { ...crashes, isBlocked: true });
    const reason = `it ${describeCrashes(crashes)}`;
    emit({ type: 'worker-blocked', name, workerType: type, reason });
    history.note(name, `blocked: ${reason}`);
    logger.error(
      `${type} "${name}" is blocked: ${reason}. Catch the error or add an 'error' listener. The worker will be retried in an hour, or when you call SwarmRegistry.restart(), which keeps its state`,
    );
  }

  private recheckLater({ name, registration }: Row, afterMs: number): void {
    const { rows, rowSettled } = this.parts;
    this.timers.set(name, afterMs, () => {
      const row = rows.get(name);
      if (row?.registration === registration) rowSettled(row);
    });
  }

  private processSurvived(name: string, registration: string): void {
    const { rows } = this.parts;
    const previousCrashes = this.uncaught.get(registration)?.previousCrashes;
    this.uncaught.delete(registration);
    const row = rows.get(name);
    if (row?.registration === registration) rows.setCrashes(row, previousCrashes);
  }
}

/**
 * Returns the most recent crash record among the registration's rows. Several nodes may have hosted the
 * worker.
 */
export function latestCrashes(index: RegistryIndex, { name, registration }: Row): Crashes | undefined {
  let latest: Crashes | undefined;
  for (const { registration: other, crashes } of index.rowsOf(name))
    if (other === registration && crashes && crashes.at > (latest?.at ?? 0)) latest = crashes;
  return latest;
}

function isOverLimit({ count }: Crashes): boolean {
  return count >= MAX_CRASHES;
}
