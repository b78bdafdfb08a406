// One run of a task's function. It replays the journal, and then runs the next operation. A run never changes the saved
// task itself. It sends a request to its worker's mailbox, and continues once the result is saved.
import { describeValue } from '../../../common/errors/describe-value.js';
import { StepFailedError } from '../../../common/errors/index.js';
import { stackOf } from '../../../common/errors/thrown.js';
import { MAX_TIMER_MS, type Timer } from '../../../common/runtime/runtime.interface.js';
import { assertOptions } from '../api/assert-options.js';
import { assertName } from '../api/name-rules.js';
import type { StepContext, StepOptions, TaskContext } from '../api/task-context.interface.js';
import { hashOf } from '../handlers/message-id.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { LATEST_MS } from '../reminders/reminder-time.js';
import {
  copyOf,
  type JournalEntry,
  MAX_OPERATIONS,
  nameOf,
  NO_CRASHES,
  type Operation,
  type SavedTask,
} from './saved-task.js';
import { StepAttempt } from './step-attempt.js';
import type { TaskFunction } from '../api/durable-task.js';
import type { RunFailure, TaskRequest } from './task-request.js';
import { TaskActor } from './task-scope.js';

const STEP_TIMEOUT_MS = 10 * 60_000;
/** How long a run must last for its task's crashes to no longer count as consecutive. */
const RECOVERED_AFTER_MS = 30_000;
/** How long a run must last for its task's crashes to be forgotten entirely. */
const FORGIVEN_AFTER_MS = 60 * 60_000;

export class TaskRun {
  readonly actor: TaskActor;
  /** True once no more of the task's operations may start or take effect. */
  isEnded = false;
  /** True once the task's function has returned with no operation in progress. */
  private hasReturned = false;
  /** The index of the current or next operation. */
  private position = 0;
  /** The operation that the task is awaiting. */
  private current: Operation | undefined;
  private attempt: StepAttempt | undefined;
  /** Continues the task once `task` has an entry for the current operation. */
  private recorded: (() => void) | undefined;
  /** The errors that the journal has thrown into the task. */
  private readonly thrown = new Set<unknown>();
  /** Set if the task had crashes when the run started. */
  private crashTimers: readonly Timer[] | undefined;

  /** @param task the task with the journal that this run has been told of */
  constructor(
    private readonly owner: OwningActivation,
    public task: SavedTask,
    private readonly send: (run: TaskRun, request: TaskRequest) => void,
  ) {
    this.actor = new TaskActor(owner, nameOf(task), task.key);
  }

  /** The name of the current operation. */
  get step(): string | undefined {
    return this.current?.name;
  }

  /** Starts the task's function after the caller has returned. */
  start(run: TaskFunction): void {
    const context: TaskContext = {
      key: this.task.key,
      worker: this.owner.context,
      step: (name, effect, options) =>
        this.perform({ kind: 'step', name }, () => this.runStep(name, effect, options)),
      update: (name, change) =>
        this.perform({ kind: 'update', name }, () => this.request({ kind: 'update', name, change })),
      wait: (name, options) => this.perform({ kind: 'wait', name }, () => this.wait(options?.timeoutMs)),
      sleep: (ms) => this.perform({ kind: 'sleep', name: '' }, () => this.wait(ms)),
    };
    const { codec, runtime } = this.owner.hosted.parts;
    if (this.task.data.crashes > 0 || this.task.data.crashedIn?.length)
      this.crashTimers = [
        runtime.after(RECOVERED_AFTER_MS, () => this.request({ kind: 'lasted', forgets: { crashes: 0 } })),
        runtime.after(FORGIVEN_AFTER_MS, () => this.request({ kind: 'lasted', forgets: NO_CRASHES })),
      ];
    this.actor.runOutside(() => {
      void Promise.resolve()
        .then(() => (this.isEnded ? undefined : run(context, copyOf(codec, this.task.data.input))))
        .then(
          () => this.returned(),
          (error: unknown) => this.threw(error),
        );
    });
  }

  /** Called once the current operation's entry is saved. */
  resume(task: SavedTask): void {
    this.task = task;
    this.recorded?.();
  }

  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    for (const timer of this.crashTimers ?? []) timer.cancel();
    this.attempt?.abort();
  }

  /** Ends the run, and has the task retried. */
  fail(error: unknown): void {
    if (this.isEnded) return;
    this.failed({ error, operation: this.step });
    this.end();
  }

  /** Passes an error to `onError`. */
  report(error: unknown): void {
    const { name, hosted } = this.owner;
    hosted.parts.onError?.(error, {
      name,
      type: hosted.definition.type,
      kind: 'task',
      pattern: this.actor.task,
    });
  }

  private failed(failure: RunFailure): void {
    this.report(failure.error);
    this.request({ kind: 'failure', ...failure });
  }

  private request(request: TaskRequest): void {
    if (!this.isEnded) this.send(this, request);
  }

  /** Returns an operation's result from the journal. If it isn't there yet, calls `begin` and waits for it. */
  private async perform<T>(operation: Operation, begin: () => void): Promise<T> {
    if (this.hasReturned) return this.refuse(operation);
    if (this.current) this.fail(this.misuse(`started ${textOf(operation)} during ${textOf(this.current)}`));
    else this.current = operation;
    // Let the caller start a parallel operation first, so that neither takes effect.
    await Promise.resolve();
    const entry = this.isEnded ? undefined : await this.entryOf(operation, begin);
    if (!entry || this.isEnded) return new Promise(() => undefined);
    this.position++;
    this.current = this.attempt = this.recorded = undefined;
    if (entry.failure === undefined) return copyOf(this.owner.hosted.parts.codec, entry.value) as T;
    const error = new StepFailedError(entry.name, entry.failure);
    this.thrown.add(error);
    throw error;
  }

  /** Reports an operation that nothing was awaiting. The task is finished, so there is nothing to retry. */
  private refuse(operation: Operation): Promise<never> {
    const error = this.misuse(`started ${textOf(operation)} after it had returned`);
    this.report(error);
    this.owner.hosted.parts.logger.error(stackOf(error));
    return new Promise(() => undefined);
  }

  private async entryOf(operation: Operation, begin: () => void): Promise<JournalEntry | undefined> {
    try {
      const entry = this.task.data.steps[this.position];
      if (entry && (entry.kind !== operation.kind || entry.name !== operation.name))
        throw this.mismatch(`started ${textOf(operation)}`, entry);
      if (entry) return entry;
      this.assertMayBegin(operation);
      await new Promise<void>((resolve) => {
        this.recorded = resolve;
        begin();
      });
      return this.task.data.steps[this.position];
    } catch (error) {
      return void this.fail(error);
    }
  }

  private assertMayBegin(operation: Operation): void {
    const { kind, name } = operation;
    if (kind !== 'sleep') assertName(`the ${kind}'s name`, name);
    if (this.position >= MAX_OPERATIONS)
      throw new RangeError(
        `${this.place} has reached the limit of ${MAX_OPERATIONS} operations; continue a long loop in a new task`,
      );
    if (kind === 'wait' && this.countOf(operation) > 0)
      throw new TypeError(`${this.place} has already waited for "${name}"; give each wait its own name`);
  }

  private countOf({ kind, name }: Operation): number {
    return this.task.data.steps.filter((entry) => entry.kind === kind && entry.name === name).length;
  }

  private runStep(name: string, effect: (step: StepContext) => unknown, options: StepOptions = {}): void {
    assertOptions(`${this.place}: step()`, ['attempts', 'timeoutMs'], options);
    const { attempts, timeoutMs = STEP_TIMEOUT_MS } = options;
    if (attempts !== undefined && !(Number.isInteger(attempts) && attempts >= 1))
      throw new RangeError(
        `${this.place}: attempts must be a positive integer, not ${describeValue(attempts)}`,
      );
    if (typeof timeoutMs !== 'number' || !(timeoutMs > 0 && timeoutMs <= MAX_TIMER_MS))
      throw new RangeError(
        `${this.place}: timeoutMs must be above 0 and at most ${MAX_TIMER_MS}, not ${describeValue(timeoutMs)}`,
      );
    const key = hashOf('step', this.task.data.id, name, this.countOf({ kind: 'step', name }));
    this.attempt = new StepAttempt(this.owner, this.actor, name, (request) => this.request(request));
    this.attempt
      .run(effect, key, timeoutMs)
      .then(
        (result) => {
          const value = copyOf(this.owner.hosted.parts.codec, result, `the result of the step "${name}"`);
          this.request({ kind: 'result', name, value });
        },
        (error: unknown) => {
          if (!this.isEnded) this.failed({ error, operation: name, maxAttempts: attempts });
        },
      )
      // The step has taken effect, so a result that can't be saved must not lead to a compensation.
      .catch((error: unknown) => this.fail(error));
  }

  private wait(ms: unknown): void {
    const now = this.owner.hosted.parts.runtime.calendar.wallClock();
    if (typeof ms !== 'number' || !(now + ms <= LATEST_MS))
      throw new RangeError(
        `${this.place}: ${textOf(this.current!)} needs a number of milliseconds that ends before the year 10000, not ${describeValue(ms)}`,
      );
    // A deadline can pass during an outage, and no retry would change that.
    this.request({ kind: 'wait', operation: this.current!, ms: Math.max(0, ms) });
  }

  private returned(): void {
    const skipped = this.task.data.steps[this.position];
    if (this.current) this.fail(this.misuse(`returned during ${textOf(this.current)}`));
    else if (skipped) this.fail(this.mismatch('returned', skipped));
    else {
      this.hasReturned = true;
      this.request({ kind: 'finish' });
    }
  }

  private threw(error: unknown): void {
    // If the journal continues, an earlier version of the code has caught the error.
    const isFinal = this.thrown.has(error) && !this.current && this.position === this.task.data.steps.length;
    if (!isFinal || this.isEnded) return this.fail(error);
    this.report(error);
    this.owner.hosted.parts.logger.error(
      `${this.place} is deleted, because it didn't catch ${stackOf(error)}`,
    );
    return this.request({ kind: 'finish' });
  }

  private get place(): string {
    return `the task "${this.actor.task}" of "${this.owner.name}"`;
  }

  private misuse(what: string): TypeError {
    return new TypeError(
      `${this.place} ${what}; await one operation at a time, and use Promise.all() only inside a step`,
    );
  }

  private mismatch(what: string, entry: JournalEntry): TypeError {
    return new TypeError(
      `${this.place} ${what}, but its journal has ${textOf(entry)} at position ${this.position + 1}; restore the code that pending tasks have run, and put I/O, time, and randomness in steps`,
    );
  }
}

function textOf({ kind, name }: Operation): string {
  return kind === 'sleep' ? 'a sleep' : `the ${kind} "${name}"`;
}
