// Applies the requests of a worker's runs, and then starts and aborts runs to match its saved tasks. A turn is
// synchronous, takes the place of one message in the mailbox, and is saved as one revision. Its runs continue only
// once that revision is saved (guarantee P14).
import { messageOf } from '../../../common/errors/thrown.js';
import { truncate } from '../../../common/errors/truncate.js';
import { isThenable } from '../api/is-thenable.js';
import { CallScope } from '../handlers/call-scope.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { MAX_REASON_CHARS } from '../reminders/reminder-retry.js';
import type { TurnState } from '../reminders/turn-state.interface.js';
import type { Outgoing } from '../state/outgoing.interface.js';
import {
  afterFailure,
  afterWait,
  ALWAYS_DUE,
  attemptOf,
  changed,
  checked,
  copyOf,
  type JournalEntry,
  NO_CRASHES,
  type SavedTask,
  withEntry,
} from './saved-task.js';
import type { RunFailure, TaskRequest } from './task-request.js';
import type { TaskRun } from './task-run.js';

/** What a turn needs from the worker's `Tasks`. */
export interface TurnRuns {
  /** Returns the saved task of a run, or `undefined` if it was canceled. */
  taskOf(run: TaskRun): SavedTask | undefined;
  /** Ends a run, and lets its task have another. */
  remove(run: TaskRun): void;
  /** Passes a saved turn's runs on to the next turn, because the worker may not run code now. */
  hold(turn: TaskTurn): void;
}

export class TaskTurn implements Outgoing {
  private readonly now: number;
  /** Like `now`, but it doesn't follow a jump ahead until that has lasted. */
  private readonly earliest: number;
  /** The runs that the turn has changed something for, each with its next move. */
  private readonly continuations: Array<readonly [TaskRun, (() => void)?]> = [];
  private isRolledBack = false;

  constructor(
    private readonly owner: OwningActivation,
    private readonly state: TurnState,
    private readonly runs: TurnRuns,
  ) {
    const { runtime, clockBounds } = owner.hosted.parts;
    this.now = Math.ceil(runtime.calendar.wallClock());
    this.earliest = Math.ceil(clockBounds.read().earliest);
  }

  /** True if the turn has something to save. */
  get hasChanges(): boolean {
    return this.continuations.length > 0;
  }

  apply(run: TaskRun, request: TaskRequest): void {
    const task = this.runs.taskOf(run);
    if (task && request.kind === 'failure') return this.recordFailure(run, task, request);
    if (run.isEnded) return undefined;
    if (task && request.kind === 'lasted') return this.save(run, changed(task, request.forgets));
    // After a rollback, the saved journal can be behind the run.
    if (task?.data.steps.length !== run.task.data.steps.length) return this.endRun(run);
    try {
      return this.applyTo(task, run, request);
    } catch (error) {
      if (request.kind === 'access') return request.reject(error);
      return run.fail(error);
    }
  }

  /** Returns a due task in the form in which it can run, or `undefined` if it isn't due. */
  takeIfDue(task: SavedTask): SavedTask | undefined {
    if (task.due.getTime() > this.earliest) return undefined;
    return changed(
      afterWait(task, Infinity)!,
      { isRunning: this.owner.hosted.parts.services.process },
      ALWAYS_DUE,
    );
  }

  /** Saves a task, and calls `next` once that's done, unless the run has ended by then. */
  save(run: TaskRun, task: SavedTask, next?: () => void): void {
    this.state.reminders.put(task);
    this.continuations.push([run, next]);
  }

  /** Ends a run that has no task to continue. The turn is then saved, because the signal's listeners may have sent casts. */
  endRun(run: TaskRun): void {
    this.runs.remove(run);
    this.continuations.push([run]);
  }

  /** Continues the runs of an earlier turn together with this one's. */
  takeOver(held: TaskTurn): void {
    this.continuations.push(...held.continuations.filter(([run]) => !run.isEnded));
  }

  send(): void {
    if (this.isRolledBack) return;
    if (!this.owner.mayDispatch(this.state.now())) return this.runs.hold(this);
    for (const [run, next] of this.continuations) if (!run.isEnded) next?.();
  }

  /** Does nothing, because the activation has ended its runs. */
  fail(): void {}

  /** Postpones the turn's tasks, which would otherwise fail in a tight loop. */
  rolledBack(error: unknown): void {
    this.isRolledBack = true;
    this.owner.hosted.hasUnserializableFields = true;
    for (const run of new Set(this.continuations.map(([one]) => one))) {
      const task = this.runs.taskOf(run);
      run.report(error);
      if (task) this.recordFailure(run, task, { error, operation: run.step });
      else this.runs.remove(run);
    }
  }

  private applyTo(task: SavedTask, run: TaskRun, request: TaskRequest): void {
    switch (request.kind) {
      case 'result':
        return this.record(run, task, { kind: 'step', name: request.name, value: request.value });
      case 'update':
        return this.update(run, `the update "${request.name}"`, request.change, (value) => {
          // The function may have notified or canceled its own task.
          const current = this.runs.taskOf(run);
          if (current) this.record(run, current, { kind: 'update', name: request.name, value });
          else this.continuations.push([run]);
        });
      case 'access':
        if (request.signal.aborted) return undefined;
        return this.update(run, 'withState()', request.access, (value) =>
          this.continuations.push([run, () => request.resolve(value)]),
        );
      case 'wait': {
        const waiting = { ...request.operation, until: Math.ceil(this.now + request.ms) };
        const over = afterWait(changed(task, { waiting }), this.now);
        if (over) return this.save(run, over, () => run.resume(over));
        this.runs.remove(run);
        return this.save(
          run,
          changed(task, { waiting, attempts: 0, ...NO_CRASHES, isRunning: false }, waiting.until),
        );
      }
      default:
        this.state.reminders.remove(task);
        return this.endRun(run);
    }
  }

  /** @throws PayloadTooLargeError */
  private record(run: TaskRun, task: SavedTask, entry: JournalEntry): void {
    const next = checked(this.owner.hosted.parts.codec, withEntry(task, entry));
    this.save(run, next, () => run.resume(next));
  }

  /**
   * Runs a function that may change the state, and passes a copy of its result to `done`. If either throws, or the
   * state can't be serialized, rolls the changes back and rethrows.
   */
  private update(run: TaskRun, what: string, change: () => unknown, done: (value: unknown) => void): void {
    const { owner, state } = this;
    const scope = new CallScope([], run.actor);
    state.openCheckpoint(scope, state.serializer.snapshot());
    owner.enterHandler();
    try {
      const result = run.actor.runIn(scope, change);
      if (isThenable(result)) {
        // The rest of the function will fail as soon as it uses the state, which the error below already explains.
        Promise.resolve(result).catch(() => undefined);
        throw new TypeError(
          `${what} of the task "${run.actor.task}" of "${owner.name}" returned a promise, but must be synchronous; do asynchronous work in a step`,
        );
      }
      // Serialize now, so that an unserializable value fails only this task.
      state.serializer.snapshot();
      state.serializer.collections?.assertUnmodified();
      done(copyOf(owner.hosted.parts.codec, result, `the result of ${what}`));
      state.closeCheckpoint();
      state.reminders.commit();
    } catch (error) {
      state.closeCheckpoint()?.rollBack(`${what} failed`, false);
      throw error;
    } finally {
      scope.end();
      owner.leaveHandler();
    }
  }

  private recordFailure(run: TaskRun, task: SavedTask, failure: RunFailure): void {
    const { name, hosted } = this.owner;
    const { error, operation, maxAttempts = Infinity } = failure;
    const attempt = attemptOf(task, operation);
    const isFinal = attempt >= maxAttempts && !run.isEnded;
    const reason = truncate(messageOf(error), MAX_REASON_CHARS);
    hosted.parts.handlerFailed(
      hosted.definition.type,
      name,
      operation ? `${task.pattern}/${operation}` : task.pattern,
      error,
    );
    const step = operation || undefined;
    hosted.parts.services.taskFailed({
      name,
      task: run.actor.task,
      key: task.key,
      step,
      attempt,
      reason,
      isFinal,
    });
    if (isFinal) {
      const next = withEntry(task, { kind: 'step', name: operation!, failure: reason });
      return this.save(run, next, () => run.resume(next));
    }
    this.runs.remove(run);
    return this.save(run, afterFailure(task, operation, this.now));
  }
}
