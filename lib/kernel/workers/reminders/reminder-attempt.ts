// One attempt to run a reminder's handler. If the handler throws, the reminder is retried. With `concurrency:
// 1`, the failed attempt's state changes, reminders, and unsent casts are first rolled back to the start of
// the attempt, or to its last `save()`. So is an attempt that a drain interrupts.
import { UnknownPatternError } from '../../../common/errors/index.js';
import { type SavedReminder, TASK_PREFIX } from '../../../stores/index.js';
import { type ActingWorker, CallScope, scopeStorage } from '../handlers/call-scope.js';
import { Cancellation, type Message } from '../mailbox/message.js';
import type { Snapshot } from '../fields/field-serializer.js';
import { handlerFailure } from '../handlers/handler-failure.js';
import { isThenable } from '../../../common/runtime/thenables.js';
import { MessageContext } from '../handlers/message-context.js';
import { lostChangesError } from '../handlers/lost-changes.js';
import { nextOccurrence } from './reminder-time.js';
import type { Effect } from '../leases/stale-activation.js';
import type { WorkerContext } from '../api/worker-context.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { TurnState } from './turn-state.interface.js';
import type { SendCast } from '../revisions/held-cast.js';

/**
 * One attempt to run a reminder. It replaces the activation in the handler's scope, so that the handler's
 * calls to `remind()` and `fail()` can find it.
 */
export class ReminderAttempt implements ActingWorker {
  readonly name: string;
  private readonly message: Message;
  private readonly messageContext: MessageContext;
  private readonly cancellation: Cancellation;
  private hasAwaited = false;
  declare private snapshotError: unknown;
  private failure: { readonly error: unknown } | undefined;
  /**
   * The reminder after any changes by its own handler, which may have replaced it. `undefined` if the handler
   * canceled the reminder.
   */
  private successor: SavedReminder | undefined;
  private isRunning = true;

  constructor(
    private readonly owner: OwningActivation,
    private readonly state: TurnState,
    readonly reminder: SavedReminder,
  ) {
    this.name = owner.name;
    this.successor = reminder;
    this.message = state.reminders.messageFor(reminder.pattern);
    this.cancellation = new Cancellation(this.message);
    this.messageContext = new MessageContext(this.message, owner);
    this.messageContext.reminder = reminder;
  }

  /** True if `interrupt()` has cut the handler off. That's neither a success nor a failure, even if it returned. */
  get isInterrupted(): boolean {
    return this.messageContext.isCutOff === true && !this.failure;
  }

  /** Returns the worker's current reminder attempt if the calling code is part of that attempt. */
  static current(owner: OwningActivation): ReminderAttempt | undefined {
    const actor = scopeStorage.getStore()?.actor;
    return actor instanceof ReminderAttempt && actor.owner === owner && actor.isRunning ? actor : undefined;
  }

  get context(): WorkerContext {
    return this.owner.context;
  }

  assertMayAct(effect: Effect, isDying: boolean): void {
    this.owner.assertMayAct(effect, isDying);
  }

  sendWhenSaved(send: SendCast, _isDying: boolean, to?: string): void {
    this.owner.sendWhenSaved(send, false, to);
  }

  /** Aborts the handler's signal, because the node is shutting down. */
  interrupt(): void {
    this.owner.hosted.parts.context.runInAsyncScope(() => this.cancellation.cancel());
  }

  /** Called when the handler has set or canceled a reminder. */
  reminderChanged(pattern: string, key: string): void {
    const { reminder } = this;
    if (pattern === reminder.pattern && key === reminder.key)
      this.successor = this.state.reminders.get(reminder);
  }

  /** Makes the attempt fail, even if the handler returns normally. */
  fail(error: unknown): void {
    this.failure ??= { error };
  }

  /**
   * Runs the reminder's handler, and then removes or reschedules the reminder.
   *
   * @param now the monotonic time at which the lease was checked
   */
  async run(now: number): Promise<void> {
    const { owner, state, reminder, message, messageContext } = this;
    const { definition, parts } = owner.hosted;
    const scope = new CallScope([], this);
    if (definition.concurrency === 1) state.openCheckpoint(scope, this.snapshot());
    scope.rollbacks = owner.fields?.rollbacks;
    let next: SavedReminder | undefined;
    try {
      await this.invoke(scope, now);
      const lost = lostChangesError(owner, scope);
      if (lost) throw lost;
      // Serialize now, so that an unserializable value fails only this reminder, not the others in the same
      // `ReminderTurn`.
      if (state.durable && state.checkpoint?.fields !== undefined) state.serializer.snapshot();
      state.serializer.collections?.assertUnmodified();
      next = nextOccurrence(reminder, parts.clockBounds.read().earliest);
    } catch (thrown) {
      if (messageContext.isCutOff) messageContext.log(thrown);
      else this.fail(thrown);
    }
    this.isRunning = false;
    const { failure } = this;
    const { reminders } = state;
    const checkpoint = state.closeCheckpoint();
    const error = failure && handlerFailure(failure.error, parts).error;
    parts.observer?.handlerEnded?.(definition.type, message, now, error);
    if (owner.isEnded) {
      if (failure) parts.handlerFailed(definition.type, owner.name, reminder.pattern, failure.error);
    } else if (failure || this.isInterrupted) {
      const cause = `the reminder "${reminder.pattern}" ${failure ? 'failed' : 'was interrupted'}`;
      checkpoint?.rollBack(cause, this.hasAwaited);
      if (checkpoint?.isRolledBack && checkpoint.fields === undefined) this.rollBackToRevision();
      const current = reminders.get(reminder);
      const isRetried = current === reminder || current === this.successor;
      if (failure) reminders.failed(reminder, failure.error, isRetried);
      else reminders.interrupted(reminder, isRetried);
    } else {
      reminders.commit();
      reminders.succeeded(reminder, next);
    }
  }

  private snapshot(): Snapshot | undefined {
    try {
      return this.state.serializer.snapshot();
    } catch (error) {
      // Not this handler's fault. The next capture or move reports the error.
      this.snapshotError = error;
      return undefined;
    }
  }

  /** The handler may have removed the value that prevented its snapshot, so the next capture would save its changes. */
  private rollBackToRevision(): void {
    const { name, hosted } = this.owner;
    if (!this.state.durable) return;
    hosted.parts.handlerFailed(hosted.definition.type, name, 'save()', this.snapshotError);
    this.state.discardChanges(this.snapshotError);
  }

  private async invoke(scope: CallScope, now: number): Promise<void> {
    const { owner, reminder, messageContext: context } = this;
    const { definition, parts } = owner.hosted;
    const handler = definition.handler(reminder.pattern);
    const instance = owner.liveInstance;
    if (!handler || !instance) {
      const isTask = reminder.pattern.startsWith(TASK_PREFIX);
      const hint = isTask ? "it's a pending task; restore its @SwarmTask() field, or cancel it" : undefined;
      throw new UnknownPatternError(definition.type, reminder.pattern, hint);
    }
    parts.observer?.dispatching(owner.name, definition.type, owner.fence, now);
    const rules = { root: 'data', instances: 'flatten', maxBytes: parts.maxPayloadBytes } as const;
    const payload = parts.codec.copy(reminder.data, rules);
    if (handler.rollsBack) context.mustFinish = true;
    try {
      const result = context.run(scope, handler.invoke, instance, payload);
      this.hasAwaited = isThenable(result);
      await result;
    } finally {
      scope.end();
      await context.running;
      context.finish();
    }
    if (context.mustFinish && context.thrown !== undefined) throw context.thrown;
  }
}
