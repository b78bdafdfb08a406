// One worker's tasks. The saved tasks, which are reminders, are the truth, and the runs follow them: whenever a task
// changes or is due, a placeholder in the mailbox gets a `TaskTurn`. Runs don't occupy the mailbox, so nothing waits for
// them, not even a move.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { SavedReminder } from '../../../stores/index.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { Message } from '../mailbox/message.js';
import { countCrashes } from '../reminders/crash-count.js';
import { MAX_CRASHES, quarantineReason } from '../reminders/reminder-retry.js';
import type { TaskListener } from '../reminders/task-listener.interface.js';
import type { TurnState } from '../reminders/turn-state.interface.js';
import {
  afterCrash,
  changed,
  correctedTask,
  isSavedTask,
  nameOf,
  type SavedTask,
  withoutMarker,
} from './saved-task.js';
import { TaskField } from './task-field.js';
import type { TaskRequest } from './task-request.js';
import { TaskRun } from './task-run.js';
import { TaskActor } from './task-scope.js';
import { summariesOf, type TaskSummary } from './task-summary.js';
import { TaskTurn, type TurnRuns } from './task-turn.js';
import type { Lineage } from '../state/lineage.js';
import { mergedTasks } from './task-merge.js';

/** Maximum time during which a turn applies requests, so that it doesn't delay messages. */
const MAX_TURN_MS = 5;
/** The maximum size of `HostedType.failedTasks`. */
const MAX_FAILED_TASKS = 10_000;

export class Tasks implements TaskListener, TurnRuns {
  /** The message that holds the next turn's place in the mailbox. Set only while it's queued or running. */
  placeholder: Message | undefined;
  /** The class's task fields, by pattern. */
  private readonly fields = new Map<string, TaskField>();
  /** The runs by task ID. A run that has failed stays until its failure is recorded. */
  private readonly runs = new Map<string, TaskRun>();
  private readonly requests: Array<readonly [TaskRun, TaskRequest]> = [];
  /** The turns that were saved while the worker couldn't run code, for example because it had no lease. */
  private readonly held: TaskTurn[] = [];

  /**
   * @param isMove true if the previous activation handed the worker over, so its runs didn't crash
   * @throws SwarmConfigurationError if a task field has no `DurableTask`
   */
  constructor(
    private readonly owner: OwningActivation,
    private readonly state: TurnState,
    instance: object,
    private readonly isMove: boolean,
  ) {
    for (const definition of owner.hosted.definition.tasks ?? []) {
      const field = new TaskField(owner, state, instance, definition);
      this.fields.set(field.pattern, field);
    }
  }

  get isRunning(): boolean {
    return this.runs.size > 0;
  }

  get summaries(): TaskSummary[] {
    return summariesOf(this.state.reminders.all, ({ data }) => this.runs.get(data.id));
  }

  owns(reminder: SavedReminder): reminder is SavedTask {
    return this.fields.has(reminder.pattern) && isSavedTask(reminder);
  }

  adopt(found: SavedTask): SavedTask {
    const { id, isRunning } = found.data;
    if (isRunning && this.isMove) return changed(found, { crashes: 0, isRunning: false });
    const { name, hosted } = this.owner;
    const { runtime, logger, services } = hosted.parts;
    const count = countCrashes(found.data, hosted.failedTasks?.delete(id) || isRunning, services);
    if (!count) return changed(found, { isRunning: false });
    const task = afterCrash(found, count, Math.floor(runtime.calendar.wallClock()), runtime.random());
    const { attempts, crashes } = task.data;
    if (crashes >= MAX_CRASHES) {
      const reason = quarantineReason(crashes);
      logger.error(`the task "${nameOf(task)}" of "${name}" failed: ${reason}`);
      const attempt = attempts + crashes;
      services.taskFailed({
        name,
        task: nameOf(task),
        key: task.key,
        step: undefined,
        attempt,
        reason,
        isFinal: false,
      });
    }
    return task;
  }

  corrected(task: SavedTask, now: number): SavedTask {
    return correctedTask(task, now);
  }

  savedForm(reminder: SavedReminder): SavedReminder {
    return this.owner.hosted.parts.mayRunTasks() ? reminder : withoutMarker(reminder);
  }

  requestTurn(): void {
    const { owner } = this;
    if (this.placeholder || owner.isEnded || !owner.hosted.parts.mayRunTasks()) return;
    this.placeholder = this.state.reminders.messageFor('');
    owner.mailbox.push(this.placeholder);
  }

  /** Called when the mailbox dispatches the placeholder. */
  runTurn(): void {
    const { owner, state, requests } = this;
    // Earlier handlers are saved or rolled back on their own.
    state.durable?.captureIfDue();
    const turn = new TaskTurn(owner, state, this);
    const until = state.now() + MAX_TURN_MS;
    // Another activation may have run in the meantime, so the held runs wait for a new save.
    if (this.held.length > 0) state.durable?.renew();
    for (const held of this.held.splice(0)) turn.takeOver(held);
    for (let next = requests.shift(); next; next = state.now() < until ? requests.shift() : undefined) {
      const [run, request] = next;
      if (this.runs.get(run.task.data.id) === run) turn.apply(run, request);
    }
    if (!owner.isEnded && owner.hosted.parts.mayRunTasks()) this.matchRuns(turn);
    this.placeholder = undefined;
    if (turn.hasChanges && !owner.isEnded) {
      state.durable?.handlerEnded(turn, true);
      owner.readers?.stateSettled();
    }
    if (requests.length > 0) this.requestTurn();
  }

  taskOf({ task }: TaskRun): SavedTask | undefined {
    const saved = this.state.reminders.get(task);
    return saved && this.owns(saved) && saved.data.id === task.data.id ? saved : undefined;
  }

  remove(run: TaskRun): void {
    if (this.runs.get(run.task.data.id) === run) this.runs.delete(run.task.data.id);
    this.owner.hosted.parts.runningTasks.delete(run.actor);
    run.end();
  }

  hold(turn: TaskTurn): void {
    this.held.push(turn);
    this.requestTurn();
  }

  /**
   * Returns the tasks that the worker continues with after a conflict with another state.
   *
   * @param mergesFields true if a `conflict` hook gets the other state
   */
  merged(reminders: readonly SavedReminder[], lineage: Lineage, mergesFields: boolean): SavedTask[] {
    const { state } = this;
    // The journals may be replaced.
    if (mergesFields) this.endRuns();
    const own = { tasks: state.reminders.all.filter(isSavedTask), lineage: state.durable!.lineage!.current };
    return mergedTasks(own, { tasks: reminders.filter(isSavedTask), lineage }, mergesFields);
  }

  /**
   * Called when the worker fails. If one of its tasks has called `fail()`, that counts as a crash of the task, which
   * would otherwise use up the worker's restarts.
   */
  workerFails(): void {
    const { owner } = this;
    const actor = TaskActor.current(owner);
    for (const [id, run] of this.runs)
      if (run.actor === actor)
        keepLatest((owner.hosted.failedTasks ??= new Map()), id, true, MAX_FAILED_TASKS);
  }

  /** Ends all runs. The next turn starts new ones from the saved tasks. */
  private endRuns(): void {
    for (const run of this.runs.values()) this.remove(run);
  }

  /** See `WorkerHost.interruptTasks`. */
  interrupt(): void {
    const { durable, serializer } = this.state;
    const hadRuns = this.isRunning;
    this.endRuns();
    // A handler may be stuck, so the markers can't wait for the next capture.
    if (hadRuns) durable?.revise(serializer.mapReminders(durable.fields, withoutMarker));
  }

  /** Called when the activation stops. */
  end(endsRegistration: boolean): void {
    const { owner } = this;
    this.endRuns();
    if (!endsRegistration) return;
    // A task that stops its own worker knows that it won't continue.
    const stopper = TaskActor.current(owner);
    const canceled = this.summaries.filter(({ task, key }) => task !== stopper?.task || key !== stopper.key);
    const { type } = owner.hosted.definition;
    const { logger, runtime, rollbackWarnings } = owner.hosted.parts;
    if (canceled.length === 0 || !rollbackWarnings.allows(`${type}\n`, runtime.now())) return;
    const names = [...new Set(canceled.map(({ task }) => task))].join(', ');
    logger.warn(
      `${type} "${owner.name}" has stopped permanently, which canceled ${canceled.length} of its tasks (${names})`,
    );
  }

  /** Ends the runs of canceled tasks, and gives each other task a run or a timer. */
  private matchRuns(turn: TaskTurn): void {
    const { owner, runs } = this;
    for (const run of runs.values()) if (!this.taskOf(run)) turn.endRun(run);
    for (const saved of this.state.reminders.all) {
      if (!this.owns(saved) || runs.has(saved.data.id)) continue;
      const task = turn.takeIfDue(saved);
      if (!task) {
        // The task has no timer if it looked due by another reading of the clock, for example in this turn's update.
        this.state.reminders.findDueAt(saved.due.getTime());
        continue;
      }
      const run = new TaskRun(owner, task, this.queue);
      runs.set(task.data.id, run);
      owner.hosted.parts.runningTasks.set(run.actor, owner.hosted.definition.type);
      turn.save(run, task, () => run.start(this.fields.get(task.pattern)!.run));
    }
  }

  private readonly queue = (run: TaskRun, request: TaskRequest): void => {
    this.requests.push([run, request]);
    this.requestTurn();
  };
}
