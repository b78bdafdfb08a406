// The worker behind a `@SwarmCron` method. Every node wakes the worker when the job is due by that node's
// clock. Extra wake-ups are harmless, because the worker checks its run history first. Each run is recorded
// before it starts, so an unfinished record tells the next activation that the run was interrupted.
import { messageOf } from '../../common/errors/thrown.js';
import { truncate } from '../../common/errors/truncate.js';
import { RECHECK_MS } from '../../common/runtime/clock-bounds.js';
import { assertMayAct } from '../../kernel/workers/handlers/call-scope.js';
import type { WorkerContext } from '../../kernel/workers/api/worker-context.js';
import { type CronRun, crashesOf, isSameRun, mergedRuns, RECORDED_RUNS, withRun } from './cron-run.js';
import { decidedAfterChange, dueTimesBetween, nextDue, type WrittenSchedule } from './due-times.js';
import type { CronJob } from './job.interface.js';
import { type JobNode, MAX_ERROR_LENGTH, type Tenure } from './job-node.js';
import { Tick } from './swarm-tick.js';
import { promiseWithResolvers } from '../../common/runtime/promise-with-resolvers.js';
import { MAX_TIMER_MS } from '../../common/runtime/runtime.interface.js';

/**
 * The maximum time that a saved timestamp can be in the future. Anything later is treated as a clock error,
 * and the job doesn't wait for it.
 */
const MAX_CLOCK_ERROR_MS = 300_000;
/** Delay before a failed save is retried. */
const SAVE_RETRY_MS = 100;
/**
 * The delay before each further attempt after a crash. Attempts are limited, because the job itself may be
 * crashing the process.
 */
const CRASH_BACKOFF_MS = [2_000, 20_000];
/**
 * The delay before another attempt if the job's previous node went silent instead of crashing. The first
 * attempt may just be blocking that node's event loop and could still finish.
 */
const SILENT_NODE_MS = 30_000;

/** The shortest default timeout of a run. */
const MIN_TIMEOUT_MS = 3_600_000;
/** How long a run that has timed out still keeps the next ones from starting. */
const GRACE_MS = 60_000;

/** The reply to a request for an immediate run. */
export type StartOutcome = 'started' | 'running' | 'unavailable';

/** The local node's `Waker`, as seen by a cron worker. It outlives the worker's activations. */
export interface CronWaker {
  /** The value of `CronWorker.decided` in the worker's latest reply to a wake-up. */
  readonly decided: number | undefined;
  wake(): void;
  /**
   * Attaches a finished run's outcome to this node's future wake-ups, in case another activation has marked
   * the run as interrupted.
   */
  report(run: CronRun): void;
}

interface CurrentRun {
  record: CronRun;
  /** The monotonic time when the run's record was saved. Until then, the run can be withdrawn, and skips no due times. */
  startedAt?: number;
  /** Undoes the run's changes, so that it doesn't start. Unset once the run has started or been withdrawn. */
  withdraw?: (() => void) | undefined;
}

export class CronWorker {
  /**
   * State field: the time up to which the schedule has been processed. Every scheduled run until then has
   * either started or been missed. It's 0 before the worker first starts.
   */
  decided = 0;
  /** State field: the run history, oldest first. */
  runs: readonly CronRun[] = [];
  /** State field: the scheduled time of an interrupted run that needs another attempt. */
  again: number | undefined;
  /**
   * State field: the schedule that `decided` was computed with. Missing if an older version saved the state.
   */
  schedule: WrittenSchedule | undefined;
  private current: CurrentRun | undefined;
  /** Resolves to true once the current run's record is saved, or to false if the run is withdrawn. */
  private claim: Promise<boolean> | undefined;
  private isBackingOff = false;
  private context!: WorkerContext;

  constructor(
    private readonly job: CronJob,
    private readonly node: JobNode,
    private readonly waker: CronWaker,
  ) {}

  start(context: WorkerContext): void {
    this.context = context;
    if (this.decided === 0) this.decided = this.waker.decided ?? this.node.timeBounds().confirmed;
  }

  /**
   * Returns the time up to which the schedule has been processed. If the job's state is lost, the next
   * activation resumes from that time.
   */
  async whenDecided(): Promise<number> {
    await this.claim;
    const now = this.node.timeBounds().earliest;
    const next = this.job.schedule.after(this.decided) ?? Infinity;
    return next > now ? Math.max(this.decided, now) : this.decided;
  }

  /**
   * Starts a run if one is due and none is in progress. The returned promise resolves when that run finishes.
   */
  wake(): Promise<void> | undefined {
    return this.node.isOpen ? this.startDueRun() : undefined;
  }

  /**
   * Starts an unscheduled run. This works before the application has finished starting, so a bootstrap hook
   * can request a run.
   */
  startNow(): { readonly outcome: Promise<StartOutcome>; readonly running?: Promise<void> | undefined } {
    const { node, job } = this;
    if (node.isLeaving) return { outcome: Promise.resolve('unavailable') };
    const scheduled = this.startDueRun();
    if (node.isRunning(job.type) || this.again !== undefined)
      return { outcome: Promise.resolve('running'), running: scheduled };
    const running = this.run(Math.floor(node.timeBounds().earliest), this.decided, true);
    return { outcome: this.claim!.then((isClaimed) => (isClaimed ? 'started' : 'unavailable')), running };
  }

  /**
   * Records the outcome of a run that finished in another activation, so that the run isn't attempted again.
   */
  learn(finished: CronRun): void {
    const latest = this.runs.at(-1);
    this.runs = withRun(this.runs, finished);
    if (latest && isSameRun(latest, finished) && this.again === finished.due) this.again = undefined;
  }

  /**
   * Merges in the state from the other side of a partition or a pause, so that runs started there aren't
   * repeated here, unless they need another attempt.
   */
  merge({ decided, runs, again }: Pick<CronWorker, 'decided' | 'runs' | 'again'>): void {
    this.current?.withdraw?.();
    // The conflict aborts the other side's run.
    const open = runs.find(({ tookMs, abortedBy }) => tookMs === null && abortedBy !== 'timeout');
    const interrupted = again ?? open?.due;
    if (this.job.rerun && interrupted !== undefined && !this.hasAttempted(interrupted))
      this.attemptAgain(interrupted);
    this.decided = Math.max(this.decided, decided);
    this.runs = mergedRuns(this.runs, runs);
  }

  /** True if the history has a run for this time, or has moved past that part of the schedule. */
  private hasAttempted(time: number): boolean {
    const { runs, job } = this;
    const isDropped = runs.length === RECORDED_RUNS && runs.every(({ due }) => due > time);
    return isDropped ? job.schedule.after(time - 1) === time : runs.some(({ due }) => due === time);
  }

  private startDueRun(): Promise<void> | undefined {
    const { node, job } = this;
    if (this.current) return void this.skipDueTimes(this.current);
    // If a short jump of the clock moved `decided`, runs would be repeated afterward.
    const { earliest: now, latest } = node.timeBounds();
    if (now < latest && !this.isBackingOff) void this.wakeAfter(RECHECK_MS);
    this.adoptSchedule(now);
    // The run in progress may belong to an earlier activation on this node. That activation wakes the job
    // when the run finishes.
    if (node.isRunning(job.type)) return void this.skipLateTimes(now);
    this.closeLostRun(now);
    if (this.again !== undefined) return this.rerun(this.again, now);
    if (this.decided - latest > MAX_CLOCK_ERROR_MS) {
      node.warn(`${job.type} is ahead of its schedule because a node's clock was wrong`);
      this.decided = latest;
    }
    const { upSince } = node;
    const { due, missed } = nextDue({ ...job, decided: this.decided, now, upSince });
    for (const time of missed)
      this.miss(time, time < upSince ? 'no node was up' : `no node could start it within ${job.lateMs} ms`);
    if (due !== undefined) return this.run(due, due);
    if (missed.length > 0) this.decided = now;
    return undefined;
  }

  private adoptSchedule(now: number): void {
    const { schedule: saved, decided } = this;
    const { schedule } = this.job;
    const { expression, timeZone } = schedule;
    if (saved?.expression === expression && saved.timeZone === timeZone) return;
    if (saved) this.decided = decidedAfterChange(saved, schedule, decided, now);
    this.schedule = { expression, timeZone };
  }

  private rerun(due: number, now: number): Promise<void> | undefined {
    const waitMs = (this.runs.findLast((run) => run.due === due)?.rerunAt ?? now) - now;
    if (waitMs <= 0 || waitMs > MAX_CLOCK_ERROR_MS) return this.run(due, this.decided);
    if (!this.isBackingOff) void this.wakeAfter(waitMs);
    return undefined;
  }

  private async wakeAfter(ms: number): Promise<void> {
    this.isBackingOff = true;
    await this.node.backOff(ms, this.context.signal);
    this.isBackingOff = false;
    this.waker.wake();
  }

  /** @param decidedWithRun the value to assign to `decided` when the run starts */
  private async run(due: number, decidedWithRun: number, isManual = false): Promise<void> {
    const { node, job, context, decided, runs, again } = this;
    const tenure = node.beginTenure(job.type, context);
    const crashes = crashesOf(runs, due);
    const record = { due, startedAt: node.wallClock(), node: context.node, tookMs: null };
    const current: CurrentRun = { record: crashes > 0 ? { ...record, crashes } : record };
    current.withdraw = () => {
      current.withdraw = undefined;
      Object.assign(this, { decided, runs, again });
      tenure.abort(undefined);
    };
    this.current = current;
    this.decided = decidedWithRun;
    this.runs = [...runs.slice(1 - RECORDED_RUNS), current.record];
    this.again = undefined;
    // Save the run before calling the method. Otherwise, another node would repeat it after a crash.
    this.claim = this.isSaved(due, tenure.signal, isManual);
    if (await this.claim) {
      current.startedAt = node.now();
      current.withdraw = undefined;
      this.finish(current, await this.callMethod(current, tenure));
    } else current.withdraw?.();
    this.current = undefined;
    await this.trySave();
    tenure.end();
    this.waker.wake();
  }

  /**
   * Saves the state, retrying on errors. Resolves to false if the run is aborted, if the node was paused (unless
   * the run is manual), or if a save fails when the run is already more than `lateMs` late.
   */
  private async isSaved(due: number, signal: AbortSignal, isManual: boolean): Promise<boolean> {
    const { node, job } = this;
    const { pauses } = node;
    while (!signal.aborted) {
      try {
        await this.context.save();
        // The lease may have expired during the save, for example while the process was suspended.
        assertMayAct('change');
        // During a pause, another node may have started this run. The next wake-up waits for that node's history.
        // No wake-up would start a manual run again.
        return !signal.aborted && (isManual || node.pauses === pauses);
      } catch (error) {
        if (node.wallClock() - due > job.lateMs) {
          node.warn(`${job.type} can't start, because its state can't be saved: ${messageOf(error)}`);
          return false;
        }
        await node.pause(SAVE_RETRY_MS, signal);
      }
    }
    return false;
  }

  /**
   * Saves the state and ignores errors, because the next message triggers another save. If the node crashes
   * before then, the run counts as interrupted.
   */
  private async trySave(): Promise<void> {
    // A stopped activation no longer owns the state.
    if (!this.context.signal.aborted) await this.context.save().catch(() => undefined);
  }

  /** Calls the job's method. Resolves to its error message if it throws, or to `undefined` if it succeeds. */
  private async callMethod(current: CurrentRun, tenure: Tenure): Promise<string | undefined> {
    const { node, job } = this;
    const { signal } = tenure;
    // Save the abort immediately. The node may exit before the method returns, and the next activation must
    // not count that as a crash.
    const noteAbort = (changes: Partial<CronRun>): void => {
      this.update(current, changes);
      void this.trySave();
    };
    const aborted = (): void => noteAbort({ abortedBy: current.record.abortedBy ?? 'node' });
    const { due } = current.record;
    const timeoutMs = job.timeoutMs ?? defaultTimeoutMs(job.schedule, due);
    const givenUp = promiseWithResolvers<void>();
    const timedOut = (): void => {
      const error = `it timed out after ${timeoutMs} ms`;
      noteAbort({ abortedBy: current.record.abortedBy ?? 'timeout', error });
      node.runTimedOut(job, error);
      tenure.abort(new DOMException(`${job.type} timed out after ${timeoutMs} ms`, 'TimeoutError'));
      timer = node.deadline(GRACE_MS, givenUp.resolve);
    };
    signal.addEventListener('abort', aborted, { once: true });
    let timer = node.deadline(timeoutMs, timedOut);
    try {
      await Promise.race([
        node.callFor(job, signal, () => job.run(new Tick(new Date(due), signal))),
        givenUp.promise,
      ]);
      return undefined;
    } catch (error) {
      node.methodThrew(job, 'threw', error, signal);
      return truncate(messageOf(error), MAX_ERROR_LENGTH);
    } finally {
      timer.cancel();
      signal.removeEventListener('abort', aborted);
    }
  }

  private finish(current: CurrentRun, thrown: string | undefined): void {
    const { node, job } = this;
    const { due, abortedBy, error: timeout } = current.record;
    // A method that returns after an abort may have finished or given up. With `rerun: true`, assume that it
    // gave up, because another attempt is safe.
    const isInterrupted = abortedBy === 'node' && (job.rerun || thrown !== undefined);
    const interruption = 'its node left or lost its lease during the run';
    const error = timeout ?? (isInterrupted ? interruption : thrown);
    const tookMs = Math.round(node.now() - current.startedAt!);
    this.update(current, { tookMs, ...(error !== undefined && { error }) });
    this.skipDueTimes(current);
    if (!isInterrupted) this.waker.report(current.record);
    else if (job.rerun) this.attemptAgain(due);
    else this.miss(due, interruption);
  }

  private update(current: CurrentRun, changes: Partial<CronRun>): void {
    current.record = { ...current.record, ...changes };
    this.runs = withRun(this.runs, current.record);
  }

  /**
   * Reports a missed run for each scheduled time that passed while the current run was in progress. If the
   * current run started late, its duration is counted from its scheduled time, so that the job can catch up.
   */
  private skipDueTimes({ record: { due }, startedAt }: CurrentRun): void {
    // Without the lease, another node may have started those runs.
    if (startedAt === undefined || !mayAct()) return;
    const until = due + this.node.now() - startedAt;
    for (const time of dueTimesBetween(this.job.schedule, this.decided, until)) {
      this.decided = time;
      this.miss(time, `the run due at ${new Date(due).toISOString()} was still in progress`);
    }
  }

  /** Reports the runs that a hung method has delayed beyond `lateMs`. */
  private skipLateTimes(now: number): void {
    for (const time of nextDue({ ...this.job, decided: this.decided, now, upSince: 0 }).missed) {
      this.decided = time;
      this.miss(time, 'an earlier run was still in progress');
    }
  }

  /**
   * Closes the record of a run left unfinished by the previous activation. Unless the run had timed out, it
   * either gets another attempt or is reported as missed.
   */
  private closeLostRun(now: number): void {
    const { node, job } = this;
    const open = this.runs.find(({ tookMs }) => tookMs === null);
    if (!open) return;
    const { due, abortedBy } = open;
    const isSilent = node.mayStillRun(open);
    const reason = `its outcome is unknown, because ${open.node} ${isSilent ? 'went silent' : 'stopped'} during the run`;
    const isCrash = abortedBy === undefined;
    const crashes = crashesOf(this.runs, due) + (isCrash ? 1 : 0);
    const backoffMs = isCrash ? CRASH_BACKOFF_MS[crashes - 1] : 0;
    const rerunAt = now + Math.max(backoffMs ?? 0, isSilent ? SILENT_NODE_MS : 0);
    this.runs = withRun(this.runs, { ...open, tookMs: 0, error: open.error ?? reason, crashes, rerunAt });
    // The timeout was already reported as a failure.
    if (abortedBy === 'timeout') return;
    const isStale = isCrash && due < node.upSince && now - due > job.lateMs;
    if (!job.rerun || isStale) this.miss(due, reason);
    else if (backoffMs === undefined)
      this.miss(due, `${reason}; it isn't rerun after losing ${crashes} nodes`);
    else this.attemptAgain(due);
  }

  /** The state has room for one pending attempt. Only a merge can bring a second. */
  private attemptAgain(due: number): void {
    this.again ??= due;
    if (this.again !== due) this.miss(due, 'it was interrupted while another run was waiting for an attempt');
  }

  private miss(due: number, reason: string): void {
    this.node.runMissed(this.job.name, due, reason);
  }
}

function mayAct(): boolean {
  try {
    assertMayAct('change');
    return true;
  } catch {
    return false;
  }
}

/** Returns a job's period, so that a run is late only once it keeps another from starting. A manual run can be due at any time. */
function defaultTimeoutMs(schedule: CronJob['schedule'], due: number): number {
  const next = schedule.after(due);
  const periodMs =
    next === undefined ? Infinity : Math.max(next - due, (schedule.after(next) ?? Infinity) - next);
  return Math.min(Math.max(periodMs, MIN_TIMEOUT_MS), MAX_TIMER_MS);
}
