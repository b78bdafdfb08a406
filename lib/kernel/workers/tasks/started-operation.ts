// The operations that a run's function has started. Steps are in started-step.ts.
import { describeValue } from '../../../common/errors/describe-value.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { LATEST_MS } from '../reminders/reminder-time.js';
import type { JournalEntry, Operation, SavedTask } from './saved-task.js';
import { asLasting } from './task-errors.js';
import type { RunFailure, TaskRequest } from './task-request.js';
import type { TaskActor } from './task-scope.js';

/** What an operation needs from its `TaskRun`. */
export interface OperationRun {
  readonly owner: OwningActivation;
  readonly actor: TaskActor;
  readonly task: SavedTask;
  request(request: TaskRequest): void;
  /** Reports a failure, and has it recorded. */
  failed(failure: RunFailure): void;
}

/** Where an operation stands in its run, and how the function gets its result. */
export interface OperationStart extends Required<Operation> {
  /** How many operations the function had started before. */
  readonly index: number;
  /** How many entries the function had been given. The operation takes effect only once those are saved. */
  readonly position: number;
  readonly settle: (entry: JournalEntry) => void;
}

export abstract class StartedOperation implements Operation {
  readonly kind: Operation['kind'];
  readonly name: string;
  readonly n: number;
  /**
   * - `new`: it hasn't begun, for example because the run is replaying.
   * - `queued`: it waits for the `StepGate`, or for a save.
   * - `active`: it's running, or its outcome is on its way to a turn.
   * - `parked`: it's saved as open, and waits for a time or a notification.
   * - `recorded`: it has an entry, which the function hasn't been given yet.
   */
  state: 'new' | 'queued' | 'active' | 'parked' | 'recorded' = 'new';

  constructor(
    protected readonly run: OperationRun,
    readonly start: OperationStart,
  ) {
    ({ kind: this.kind, name: this.name, n: this.n } = start);
  }

  /** Makes an attempt. If the arguments are invalid, the operation is stuck instead. */
  begin(): void {
    try {
      this.state = 'active';
      this.attempt();
    } catch (error) {
      this.misused(error);
    }
  }

  /** Makes the operation stuck. */
  misused(error: unknown): void {
    this.state = 'active';
    this.run.failed({ error: asLasting(error), operation: this });
  }

  /** Called once an attempt's outcome is in the worker's state, or the operation won't continue in this run. */
  release(_reason?: Error): void {}

  protected abstract attempt(): void;
}

export class StartedUpdate extends StartedOperation {
  constructor(
    run: OperationRun,
    start: OperationStart,
    private readonly change: () => unknown,
  ) {
    super(run, start);
  }

  protected attempt(): void {
    this.run.request({ kind: 'update', operation: this, change: this.change });
  }
}

/** A wait or a sleep. */
export class StartedWait extends StartedOperation {
  constructor(
    run: OperationRun,
    start: OperationStart,
    private readonly ms: unknown,
  ) {
    super(run, start);
  }

  protected attempt(): void {
    const { run, ms } = this;
    if (this.kind === 'wait' && this.n > 0)
      throw new TypeError(
        `${run.actor.place} has already waited for "${this.name}"; give each wait its own name`,
      );
    const now = run.owner.hosted.parts.runtime.calendar.wallClock();
    if (typeof ms !== 'number' || !(now + ms <= LATEST_MS))
      throw new RangeError(
        `${run.actor.place}: ${textOf(this)} needs a number of milliseconds that ends before the year 10000, not ${describeValue(ms)}`,
      );
    // A deadline can pass during an outage, and no retry would change that.
    run.request({ kind: 'wait', operation: this, ms: Math.max(0, ms) });
  }
}

/** Names an operation in an error message. */
export function textOf({ kind, name }: Operation): string {
  return kind === 'sleep' ? 'a sleep' : `the ${kind} "${name}"`;
}
