// One run of a task's function. The run hands the journal's entries to the function one at a time, in their recorded
// order, and lets the function come to rest after each. That's why `Promise.all()` and `race()` take the same course in
// every run. Operations that have no entry begin once the whole journal has matched.
//
// A run never changes the saved task itself. It sends requests to its worker's mailbox.
import { StepFailedError } from '../../../common/errors/index.js';
import { messageOf, stackOf } from '../../../common/errors/thrown.js';
import { MicrotaskBudget } from '../../../common/runtime/microtask-budget.js';
import type { Timer } from '../../../common/runtime/runtime.interface.js';
import type { TaskFunction } from '../api/durable-task.js';
import { assertName } from '../api/name-rules.js';
import type { TaskContext } from '../api/task-context.interface.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { Journal } from './journal.js';
import { guardLostGetters } from './lost-getters.js';
import {
  copyOf,
  finderOf,
  isSame,
  isTimed,
  type JournalEntry,
  journalOf,
  MAX_OPERATIONS,
  nameOf,
  openOf,
  type Operation,
  RUN,
  type SavedTask,
} from './saved-task.js';
import type { OperationStart, StartedOperation } from './started-operation.interface.js';
import { type OperationRun, StartedUpdate, StartedWait, textOf } from './started-operation.js';
import { StartedStep } from './started-step.js';
import type { StepGate } from '../handlers/step-gate.js';
import {
  abortReasonOf,
  asLasting,
  asLostRead,
  type EndCause,
  failingForGood,
  isLasting,
} from './task-errors.js';
import { findOpen, NO_CRASHES } from './task-progress.js';
import type { RunFailure, TaskRequest } from './task-request.js';
import { TaskActor } from './task-scope.js';

/** How long a run must last for its task's crashes to no longer count as consecutive. */
const RECOVERED_AFTER_MS = 30_000;
/** How long a run must last for its task's crashes to be forgotten entirely. */
const FORGIVEN_AFTER_MS = 60 * 60_000;
/** How long a run can be outside any operation before that's logged. */
const STALLED_MS = 60_000;

export class TaskRun implements OperationRun {
  readonly actor: TaskActor;
  /** The operations that the function has started, and hasn't had a result for, oldest first. */
  readonly open = new Set<StartedOperation>();
  /** The journal, including the entries that aren't saved yet. */
  journal: Journal;
  /** True once two operations have been open at the same time. */
  isParallel = false;
  /** Set once the function has returned, or has thrown an error from the journal. Its other branches continue. */
  outcome: { readonly thrown?: unknown } | undefined;
  /** True once the task has nothing left to do, and only waits to be deleted. */
  isFinished = false;
  /** Set once the run has failed. Its running steps still finish, but nothing else continues. */
  private failure: { readonly error: unknown; isSent?: true } | undefined;
  private endCause: EndCause | undefined;
  private savedLength: number;
  /** The number of entries that the function has been given. */
  private position = 0;
  private startedCount = 0;
  /** How often the function has started each kind and name. */
  private readonly counts = new Map<string, number>();
  /** True while the function has no promise callbacks left to run. */
  private isAtRest = false;
  private hasStarted = false;
  private restWaiters: Array<() => void> = [];
  /** The errors that the journal has thrown into the task. */
  private readonly thrown = new Set<unknown>();
  private controller: AbortController | undefined;
  private crashTimers: readonly Timer[] = [];
  private stallTimer: Timer | undefined;
  /** Set until the run has matched the journal that it started with, if that has any entries. */
  private replay: { readonly length: number; readonly budget: MicrotaskBudget } | undefined;

  /** @param task the task as of the last turn that changed it */
  constructor(
    readonly owner: OwningActivation,
    public task: SavedTask,
    private readonly gate: StepGate,
    private readonly send: (run: TaskRun, request: TaskRequest) => void,
  ) {
    this.actor = new TaskActor(owner, nameOf(task), task.key);
    this.journal = journalOf(task);
    this.savedLength = this.journal.length;
  }

  /** True once no more of the task's operations may start or take effect. */
  get isEnded(): boolean {
    return this.endCause !== undefined;
  }

  /** True if only time or a notification can make the function continue. */
  get isIdle(): boolean {
    if (!this.isAtRest || this.failure || this.isFinished || this.position < this.journal.length)
      return false;
    return this.open.size > 0 && [...this.open].every(({ state }) => state === 'parked');
  }

  /** True if the function has been given a result that isn't saved yet. */
  get isAheadOfSave(): boolean {
    return this.position > this.savedLength;
  }

  /** True if an open operation is in this state. */
  has(state: StartedOperation['state']): boolean {
    for (const one of this.open) if (one.state === state) return true;
    return false;
  }

  /** Returns the open operations that are in this state. */
  operations(state: StartedOperation['state']): StartedOperation[] {
    return [...this.open].filter((one) => one.state === state);
  }

  /**
   * Starts the task's function after the caller has returned.
   *
   * @param latestVersion the `version` of the task's field on this node
   */
  start(run: TaskFunction, latestVersion: number): void {
    const { codec, runtime } = this.owner.hosted.parts;
    const { codeVersion: version = 1, input, crashes, crashedIn = [] } = this.task.data;
    this.hasStarted = true;
    if (crashes > 0 || crashedIn.length > 0)
      this.crashTimers = [
        runtime.after(RECOVERED_AFTER_MS, () => this.request({ kind: 'lasted', forgets: { crashes: 0 } })),
        runtime.after(FORGIVEN_AFTER_MS, () => this.request({ kind: 'lasted', forgets: NO_CRASHES })),
      ];
    if (this.journal.length > 0)
      this.replay = { length: this.journal.length, budget: new MicrotaskBudget(runtime.now()) };
    if (this.task.data.entries)
      this.fail(
        this.misuse('has lost a part of its journal', 'restore its entries from a backup, or cancel it'),
      );
    if (version > latestVersion)
      this.fail(
        this.misuse(
          `was started by version ${version} of its code, but this node has version ${latestVersion}`,
          `it continues once version ${version} or later is deployed`,
        ),
      );
    this.actor.runOutside(() => {
      Promise.resolve()
        .then(() =>
          this.isEnded || this.failure ? undefined : run(this.contextOf(version), copyOf(codec, input)),
        )
        .then(
          () => this.settled({}),
          (error: unknown) =>
            this.isFromJournal(error) ? this.settled({ thrown: error }) : this.fail(error),
        );
    });
    this.awaitRest();
  }

  /** Called when a turn has changed the task. The function gets its new entries in `continue`. */
  receive(task: SavedTask): void {
    this.task = task;
    this.journal = journalOf(task);
  }

  /** Lets the function continue with what it has received. Resolves once it has come to rest, or the run has ended. */
  continue(): Promise<void> {
    if (this.isEnded || !this.hasStarted) return Promise.resolve();
    return new Promise((resolve) => {
      this.restWaiters.push(resolve);
      if (this.isAtRest) this.proceed();
    });
  }

  /** Called once this many entries are saved. */
  confirm(length: number): void {
    if (length <= this.savedLength) return;
    this.savedLength = length;
    if (this.isAtRest) this.proceed();
  }

  /** Begins an operation that has had to wait. Call it directly after a save. */
  resume(operation: StartedOperation): void {
    if (!this.failure) return operation.begin();
    // The failure may have been waiting for this operation.
    return this.fail(this.failure.error);
  }

  end(cause: EndCause): void {
    if (this.isEnded) return;
    const { actor, controller } = this;
    this.endCause = cause;
    actor.isEnded = true;
    for (const timer of [...this.crashTimers, this.stallTimer]) timer?.cancel();
    const mayAbort = controller !== undefined || this.has('active');
    const reason = mayAbort ? abortReasonOf(cause) : undefined;
    for (const operation of this.open) operation.release(reason);
    if (controller) actor.runOutside(() => controller.abort(reason));
    this.notifyWaiters();
  }

  request(request: TaskRequest): void {
    if (!this.isEnded) this.send(this, request);
  }

  failed(failure: RunFailure): void {
    const { error, operation = RUN } = failure;
    if (this.isEnded) return;
    const known = findOpen(this.task, operation)?.failure;
    // A stuck task is replayed regularly, which isn't news.
    if (!known?.isStuck || !isLasting(error)) this.report(error);
    this.request({ kind: 'failure', ...failure });
  }

  /** Passes an error to `onError`. */
  report(error: unknown): void {
    const { name, hosted } = this.owner;
    const source = { name, type: hosted.definition.type, kind: 'task', pattern: this.actor.task };
    hosted.parts.onError?.(error, source);
  }

  private contextOf(version: number): TaskContext {
    const signal = (): AbortSignal => {
      this.controller ??= new AbortController();
      if (this.endCause) this.controller.abort(abortReasonOf(this.endCause));
      return this.controller.signal;
    };
    return {
      key: this.task.key,
      version,
      worker: this.owner.context,
      get signal() {
        return signal();
      },
      step: (name, effect, options) =>
        this.perform(
          { kind: 'step', name },
          (start) => new StartedStep(this, start, this.gate, effect, options),
        ),
      update: (name, change) =>
        this.perform({ kind: 'update', name }, (start) => new StartedUpdate(this, start, change)),
      wait: (name, options) =>
        this.perform({ kind: 'wait', name }, (start) => new StartedWait(this, start, options?.timeoutMs)),
      sleep: (ms) => this.perform({ kind: 'sleep', name: '' }, (start) => new StartedWait(this, start, ms)),
    };
  }

  /** Notes an operation. `proceed` then finds its entry, or begins it. */
  private perform<T>(operation: Operation, create: (start: OperationStart) => StartedOperation): Promise<T> {
    if (!this.mayStart(operation)) return new Promise(() => undefined);
    const { kind, name } = operation;
    const id = `${kind}\n${name}`;
    const n = this.counts.get(id) ?? 0;
    this.counts.set(id, n + 1);
    const result = new Promise<T>((resolve, reject) => {
      const settle = (entry: JournalEntry): void =>
        entry.failure === undefined ? resolve(this.resultOf(entry) as T) : reject(this.errorOf(entry));
      this.open.add(create({ kind, name, n, index: this.startedCount++, position: this.position, settle }));
    });
    // The function may be awaiting another operation when this one fails.
    result.catch(() => undefined);
    this.isParallel ||= this.open.size > 1;
    if (this.isAtRest) this.awaitRest();
    return result;
  }

  /** Returns false, and reports why, if starting the operation now is a mistake. */
  private mayStart(operation: Operation): boolean {
    const { kind, name } = operation;
    const outer = this.actor.runningOperation;
    const remedy =
      "start operations only from the task's function, and put everything else that it awaits in a step";
    const misplaced = (when: string): Error => this.misuse(`started ${textOf(operation)} ${when}`, remedy);
    if (this.isFinished) this.refuse(misplaced('after it had returned'));
    else if (this.isEnded || this.failure) return false;
    else if (outer) this.misused(misplaced(`during ${textOf(outer)}`));
    // The order of such operations could be different in the next run.
    else if (this.isAtRest && this.open.size > 0)
      this.fail(misplaced("after awaiting something that isn't an operation"));
    // One more update may continue the loop in a new task. `TaskTurn` rolls back any other.
    else if (this.startedCount >= MAX_OPERATIONS && kind !== 'update') this.fail(this.limitError());
    else {
      try {
        if (kind !== 'sleep') failingForGood(() => assertName(`the ${kind}'s name`, name));
        return true;
      } catch (error) {
        this.fail(error);
      }
    }
    return false;
  }

  limitError(): Error {
    return asLasting(
      new RangeError(
        `${this.actor.place} has reached the limit of ${MAX_OPERATIONS} operations; continue a long loop in a new task`,
      ),
    );
  }

  /** Reports an operation that nothing was awaiting. The task is finished, so there is nothing to retry. */
  private refuse(error: Error): void {
    this.report(error);
    this.owner.hosted.parts.logger.error(stackOf(error));
  }

  /** Makes the calling code's step or update stuck, or else the whole run. */
  private misused(error: Error): void {
    const operation = this.actor.runningOperation;
    if (!operation) return this.fail(error);
    // The error rolls an update or a `withState` back.
    if (this.actor.isInMailbox) throw error;
    return operation.misused(error);
  }

  private resultOf({ name, value, lost }: JournalEntry): unknown {
    const result = copyOf(this.owner.hosted.parts.codec, value);
    const index = this.position - 1;
    if (lost)
      guardLostGetters(result as object, lost, (getter) => {
        if (this.isEnded) return;
        const error = this.misuse(
          `read "${getter}" from the result of the step "${name}", but that's a getter of ${lost.type}, which isn't saved`,
          'return the values that you need from the step',
        );
        this.misused(asLostRead(error, index));
        throw error;
      });
    return result;
  }

  private errorOf({ name, failure, details }: JournalEntry): Error {
    const error = new StepFailedError(name, failure!, { ...details });
    this.thrown.add(error);
    return error;
  }

  /** True for a `StepFailedError` of this run, and for the error of a `Promise.any()` that has only those. */
  private isFromJournal(error: unknown): boolean {
    const errors: unknown[] = error instanceof AggregateError ? error.errors : [error];
    return errors.length > 0 && errors.every((one) => this.isOwnOrNested(one));
  }

  private isOwnOrNested(error: unknown): boolean {
    return this.thrown.has(error) || (error instanceof AggregateError && this.isFromJournal(error));
  }

  private settled(outcome: NonNullable<TaskRun['outcome']>): void {
    this.outcome = outcome;
    if (this.isAtRest) this.awaitRest();
  }

  /** Has the task retried, or makes it stuck, once its running steps have finished. */
  private fail(error: unknown): void {
    this.failure ??= { error };
    for (const operation of this.operations('queued')) operation.release();
    if (this.isAtRest) this.awaitRest();
  }

  private awaitRest(): void {
    this.isAtRest = false;
    this.stallTimer?.cancel();
    const { runtime } = this.owner.hosted.parts;
    if (this.replay && this.position >= this.replay.length) this.replay = undefined;
    const budget = this.replay?.budget;
    if (!budget?.isSpent(runtime.now())) return runtime.afterPromises(() => this.proceed());
    // A long replay must not keep the node from its heartbeats.
    return runtime.defer(() => {
      budget.reset(runtime.now());
      this.proceed();
    });
  }

  /** Takes the run's next move. Called while the function is at rest. */
  private proceed(): void {
    this.isAtRest = true;
    if (this.isEnded || this.isFinished) return this.notifyWaiters();
    const entry = this.journal.at(this.position);
    if (!this.failure && entry) this.deliver(entry);
    else if (!this.failure) this.beginNew();
    if (!this.isAtRest) return undefined;
    this.conclude();
    return this.notifyWaiters();
  }

  private deliver(entry: JournalEntry): void {
    for (const started of this.open) {
      if (!isSame(started, entry)) continue;
      this.open.delete(started);
      this.position++;
      started.start.settle(entry);
      return this.awaitRest();
    }
    return this.mismatch(`its journal has ${textOf(entry)} at position ${this.position + 1}`);
  }

  private beginNew(): void {
    const { task, savedLength } = this;
    const saved = openOf(task);
    const open = [...this.open];
    const skipped = saved.find((one) => one.failure?.unsaved && !open.some((other) => isSame(one, other)));
    if (skipped) return this.mismatch(`${textOf(skipped)} has already run`);
    let hasParked = false;
    const findSaved = finderOf(saved);
    for (const operation of this.operations('new')) {
      const earlier = findSaved(operation);
      const isDue = earlier?.failure && earlier.until <= this.owner.hosted.parts.clockBounds.read().earliest;
      if (this.failure) break;
      if (earlier && !isDue) [operation.state, hasParked] = ['parked', true];
      // A wait has no effect, so it can be saved together with the entries before it.
      else if (isTimed(operation) || operation.start.position <= savedLength) operation.begin();
    }
    return hasParked || this.isIdle ? this.request({ kind: 'poll' }) : undefined;
  }

  /** Fails the run, unless the function may still get to the saved operation. */
  private mismatch(saved: string): void {
    const { outcome } = this;
    const last = [...this.open].at(-1);
    if (!outcome && !last) return;
    // An earlier version of the code has caught the error.
    const ending = outcome?.thrown ? `didn't catch the error "${messageOf(outcome.thrown)}"` : 'returned';
    this.fail(
      this.misuse(
        `${last && !outcome?.thrown ? `started ${textOf(last)}` : ending}, but ${saved}`,
        'keep the code that pending tasks have run, guard changes with task.version, and put I/O, time, and randomness in steps',
      ),
    );
  }

  /** Fails or finishes the task once its steps and updates allow it. */
  private conclude(): void {
    const { failure, outcome, open, actor } = this;
    const { logger } = this.owner.hosted.parts;
    if (failure) {
      if (failure.isSent || this.has('active')) return;
      failure.isSent = true;
      this.failed({ error: failure.error });
    } else if (outcome && [...open].every(isTimed)) {
      if (outcome.thrown) {
        this.report(outcome.thrown);
        logger.error(`${actor.place} is deleted, because it didn't catch ${stackOf(outcome.thrown)}`);
      }
      this.isFinished = true;
      this.request({ kind: 'finish' });
    } else if (open.size === 0) this.watchStall();
  }

  /** Logs a run that awaits something other than an operation for long, such as a limiter whose slots have leaked. */
  private watchStall(): void {
    const { definition, parts } = this.owner.hosted;
    this.stallTimer?.cancel();
    this.stallTimer = parts.runtime.after(STALLED_MS, () =>
      parts.warnOnce(
        `${definition.type}\n${this.actor.task}`,
        `${this.actor.place} has spent a minute outside any operation. A limiter, lock, or transaction around task.step() isn't released when a run ends: move it into the step, use the step's limit option, or release it on task.signal`,
      ),
    );
  }

  private notifyWaiters(): void {
    if (this.restWaiters.length > 0) for (const resolve of this.restWaiters.splice(0)) resolve();
  }

  private misuse(what: string, remedy: string): Error {
    return asLasting(new TypeError(`${this.actor.place} ${what}; ${remedy}`));
  }
}
