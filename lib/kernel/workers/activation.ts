// An activation is one run of a worker on this node, from `onWorkerStart` to the `die` hook. It owns the
// instance, mailbox, and context, and runs the handoff hooks.
import { types } from 'node:util';
import {
  CallTimeoutError,
  MailboxFullError,
  NodeUnavailableError,
  type SwarmError,
  UnknownPatternError,
  WorkerNotFoundError,
  WorkerStartError,
} from '../../common/errors/index.js';
import { messageOf } from '../../common/errors/thrown.js';
import { RECORDS, REMINDERS, type SavedReminder } from '../../stores/index.js';
import type { EventLoopYielder } from '../../common/runtime/event-loop-yielder.js';
import { ActivationFields, type FieldsOwner } from './activation-fields.js';
import { ACTIVATION_TRANSITIONS, type ActivationEvent, type ActivationPhase } from './activation-phase.js';
import { type ActingWorker, scopeStorage, CallScope } from './call-scope.js';
import { watchFailure } from './error-listener.js';
import type { GateWaiter } from './gate.js';
import type { DurableState } from './durable-state.js';
import { handlerFailure } from './handler-failure.js';
import { readDecision, restart } from './handoff-decision.js';
import { Pause, type PauseOwner } from './pause.js';
import type { HostedType } from './hosted-type.js';
import { isThenable } from './is-thenable.js';
import { unpackedFields, type StateValues } from './state-field.js';
import { Mailbox, type MailboxOwner } from './mailbox.js';
import type { Body, Message } from './message.js';
import { MessageContext } from './message-context.js';
import { NotHandledError } from './not-handled.error.js';
import { type ContextSource, ActivationContext } from './activation-context.js';
import type { PendingReminder, ReminderSchedule, ReminderTime } from './reminder-time.js';
import { Sleep, type SleepOwner } from './sleep.js';
import { StateReturn, type StateOwner } from './state-return.js';
import { type Effect, type ActivationStatus, whyStale } from './stale-activation.js';
import type { WorkerContext } from './worker-context.js';
import { alwaysHasState, type DieReason, type HandlerEntry } from './worker-definition.interface.js';
import type {
  ActivationSpec,
  PackedDecision,
  PackedFields,
  WorkerServices,
} from './worker-host.interface.js';
import { streamRequestOf } from '../../protocol/stream-request.js';
import { ActivationReaders } from './readers/activation-readers.js';
import { END_OF_ITEMS } from './readers/outgoing-stream.js';
import { ReadOnlyRun } from './readers/read-only-run.js';
import type { ReadersOwner } from './readers/readers-owner.interface.js';
import { attemptRefusal } from './attempt-refusal.js';
import type { MovedState } from '../../protocol/moved-state.js';
import type { Lineage } from './lineage.js';
import { Buffer } from 'node:buffer';

const NO_CALLERS: readonly string[] = [];

export class Activation
  implements
    MailboxOwner,
    PauseOwner,
    StateOwner,
    SleepOwner,
    FieldsOwner,
    ContextSource,
    GateWaiter,
    ActingWorker,
    ActivationStatus,
    ReadersOwner
{
  readonly mailbox: Mailbox;
  /** Why the activation stopped. Set only in the `ended` phase. */
  endReason: DieReason | undefined;
  /** See `DurableStateOwner.isMidHandler`. */
  isMidHandler = false;
  /** The worker instance. Set from when `onWorkerStart` returns until the `die` hook finishes. */
  instance: object | undefined;
  private phase: ActivationPhase = 'created';
  private endsRegistration = false;
  private workerContext: ActivationContext | undefined;
  private currentPause: Pause | undefined;
  /** Final replies that are delayed until the name is unregistered. See `StoppedWorker.sendReplies`. */
  private delayedLastReplies: Array<() => void> | undefined;
  /**
   * Passes the handoff state to `@OnHandoff('stay')` after a failed move. Created on the first move attempt,
   * if the class has that hook.
   */
  private stateReturn: StateReturn | undefined;
  /** True if this activation started with an earlier activation's state. */
  isRestored = false;
  /**
   * The worker's state. Set only if the worker has reminders or state fields, including fields saved by
   * another version of its class.
   */
  fields: ActivationFields | undefined;
  /** The idle timer. Set only if the worker sleeps when idle. */
  private sleep: Sleep | undefined;
  /** The read-only calls, streams, and subscriptions. Set once the worker has a feed or gets one of them. */
  readers: ActivationReaders | undefined;

  constructor(
    readonly name: string,
    public fence: number,
    readonly hosted: HostedType,
  ) {
    const { runtime, mailboxScheduler, mailboxMemory } = hosted.parts;
    this.mailbox = new Mailbox(this, runtime, mailboxScheduler, mailboxMemory);
  }

  get concurrency(): number {
    return this.hosted.definition.concurrency;
  }

  /** The mailbox's capacity: the configured limit minus the number of messages in the outbox. */
  get limit(): number {
    return this.mailboxLimit - (this.fields?.durable?.waitingCount ?? 0);
  }

  private get mailboxLimit(): number {
    return this.hosted.definition.mailboxLimit ?? this.hosted.parts.mailboxLimit;
  }

  get services(): WorkerServices {
    return this.hosted.parts.services;
  }

  get eventLoopYielder(): EventLoopYielder {
    return this.hosted.parts.eventLoopYielder;
  }

  /**
   * True from when `onWorkerStart` returns until the `die` hook finishes. During that time, the worker may
   * have resources to clean up.
   */
  get hasInstance(): boolean {
    return this.instance !== undefined;
  }

  get liveInstance(): object | undefined {
    return this.isEnded ? undefined : this.instance;
  }

  get isEnded(): boolean {
    return this.phase === 'ended';
  }

  /** True from a successful start until the activation stops. */
  get hasStarted(): boolean {
    return this.phase === 'running' || this.phase === 'prepared';
  }

  get hasDied(): boolean {
    return this.isEnded && this.instance === undefined;
  }

  /** True while a handler is running or the state has unsaved changes. */
  get isHandling(): boolean {
    return this.mailbox.isBusy || this.durable?.isSaved === false;
  }

  get isFallingAsleep(): boolean {
    return this.sleep?.isFallingAsleep === true;
  }

  /**
   * True if the activation has stopped, and no other one can contradict its unsaved state. That's never certain with
   * a store, which another node may have written to.
   */
  get isLastActivation(): boolean {
    return this.endsRegistration && !this.hosted.isStored;
  }

  get isPaused(): boolean {
    return this.currentPause?.isPaused === true;
  }

  get runsHandler(): boolean {
    return this.mailbox.isBusy || this.currentPause?.hasGrantedAccess === true;
  }

  /** The worker's durable state, or `undefined` if it's neither replicated nor persisted. */
  get durable(): DurableState | undefined {
    return this.fields?.durable;
  }

  /** The worker's context. Created lazily, because most workers never use it. */
  get context(): WorkerContext {
    this.workerContext ??= new ActivationContext(this);
    return this.workerContext;
  }

  /**
   * Implements `WorkerHost.start`. If a lifecycle method throws synchronously, this method throws too instead
   * of rejecting.
   */
  start(spec: ActivationSpec): Promise<void> | void {
    this.assertNotEnded();
    this.transition(spec.isMove ? 'arrive' : 'start');
    if (spec.pinned) return this.instanceStarted(spec.pinned.instance, spec);
    this.isRestored = spec.state !== undefined || (spec.fields !== undefined && !spec.isFresh);
    const made = this.runHook('constructor', () => this.hosted.definition.create());
    if (!isThenable(made)) return this.startInstance(made, spec);
    return Promise.resolve(made as PromiseLike<object>).then((instance) =>
      this.startInstance(instance, spec),
    );
  }

  deliver(message: Message): void {
    if (this.isEnded) return message.reply(this.refusal(), undefined);
    this.sleep?.noteActivity();
    const mailbox = this.isRead(message) ? this.ensureReaders().reads.mailbox : this.mailbox;
    // A retry's first attempt may still hold a place.
    if (mailbox.push(message, message.attempt?.registration !== undefined)) return undefined;
    const { mailboxMemory } = this.hosted.parts;
    const full = mailbox.isFull
      ? new MailboxFullError(this.name, this.mailboxLimit)
      : mailboxMemory.fullError(this.name);
    return message.reply(full, undefined);
  }

  /** True for a message to a read-only handler, and for a request to subscribe. */
  private isRead({ kind, pattern, envelope, attempt }: Message): boolean {
    // Recording a key is a write.
    if (attempt?.key !== undefined) return false;
    const handler = this.hosted.definition.handler(pattern);
    if (handler?.isReadOnly && (kind === 'cast' || handler.accepts === 'message')) return true;
    return envelope !== undefined && (streamRequestOf(envelope)?.mode ?? 'items') !== 'items';
  }

  private ensureReaders(): ActivationReaders {
    this.readers ??= new ActivationReaders(this);
    return this.readers;
  }

  queueTurn(placeholder: Message): void {
    this.mailbox.push(placeholder, true);
  }

  mayDispatch(now: number, next?: Message): boolean {
    if (this.currentPause?.blocksMessages || !this.mayHandle(now)) return false;
    return !next || !this.readers || this.readers.admitsHandler(now, next);
  }

  mayRead(now: number): boolean {
    return !this.currentPause?.blocksReads && this.mayHandle(now);
  }

  private mayHandle(now: number): boolean {
    if (this.phase !== 'running' || this.isFallingAsleep || this.fields?.blocksMessages) return false;
    const { gate, parts } = this.hosted;
    if (this.fields?.durable?.isOverdue(now, parts.saveTimeoutMs)) return false;
    return gate.admits(now, this);
  }

  mayWork(): boolean {
    return this.phase === 'running' && this.hosted.gate.admits(this.now(), this);
  }

  mayEndItself(): boolean {
    const { gate } = this.hosted;
    return !gate.underLease || gate.admits(this.now(), this);
  }

  handle(message: Message, now: number): Promise<void> | void {
    if (this.fields?.isPlaceholder(message)) return this.fields.runReminders();
    const { definition } = this.hosted;
    const handler = definition.handler(message.pattern);
    if (!this.instance || !handler || (message.kind === 'call' && handler.accepts === 'event')) {
      const hint = handler
        ? "it's an event handler, which can't reply to a call; use cast() instead"
        : undefined;
      return message.reply(new UnknownPatternError(definition.type, message.pattern, hint), undefined);
    }
    if (message.attempt) {
      const refusal = attemptRefusal(this, message.attempt);
      if (refusal) return message.reply(refusal);
      (this.fields ??= new ActivationFields(this, {}, {})).keepRecords();
    }
    const request = streamRequestOf(message.envelope);
    const toRun = request ? this.ensureReaders().openStream(message, request.channel) : message;
    return toRun && this.runHandler(this.instance, handler, toRun, now);
  }

  private runHandler(
    instance: object,
    handler: HandlerEntry,
    message: Message,
    now: number,
  ): Promise<void> | void {
    const { definition, parts, isSynchronous } = this.hosted;
    const { body, chain, stream } = message;
    const scope = new CallScope(chain, this);
    const context = new MessageContext(message, this);
    const wasSynchronous = isSynchronous.get(message.pattern);
    stream?.handlerStarts(scope);
    let { invoke } = handler;
    if (definition.concurrency === 1) {
      if (!wasSynchronous || stream) this.durable?.captureIfDue();
      invoke = this.fields?.handlerStarts(message, handler, scope) ?? invoke;
      this.isMidHandler = true;
    }
    let result: unknown;
    try {
      parts.observer?.dispatching(this.name, definition.type, this.fence, now);
      const payload = 'bytes' in body ? parts.codec.decode(body.bytes, body.isOwn) : body.value;
      result = context.run(scope, invoke, instance, payload);
      if (isThenable(result)) {
        if (wasSynchronous !== false) isSynchronous.set(message.pattern, false);
        return Promise.resolve(result).then(
          (value) => this.endHandler(message, scope, context, now, undefined, value),
          (error: unknown) =>
            this.endHandler(message, scope, context, now, context.failure(error), undefined),
        );
      }
    } catch (error) {
      return this.endHandler(message, scope, context, now, context.failure(error), undefined);
    }
    if (wasSynchronous === undefined) isSynchronous.set(message.pattern, true);
    return this.endHandler(message, scope, context, now, undefined, result);
  }

  /**
   * Closes a handler's scope and replies, after saving any state changes. If an interceptor may have replied early,
   * returns a promise that resolves when the method finishes.
   */
  private endHandler(
    message: Message,
    scope: CallScope,
    context: MessageContext,
    startedAt: number,
    failure: SwarmError | undefined,
    value: unknown,
  ): Promise<void> | undefined {
    scope.end();
    context.finish();
    this.hosted.parts.observer?.handlerEnded?.(this.hosted.definition.type, message, startedAt, failure);
    const isFinished = !context.unsettledCalls;
    if (isFinished) this.methodEnded(message, context);
    // A cast's error has been logged. Replying with it would report the cast as dropped.
    const error = message.kind === 'call' ? failure : undefined;
    const answer = failure || value === END_OF_ITEMS ? undefined : { value };
    if (this.fields) this.fields.handlerEnded(message, error, answer);
    else this.reply(message, error, answer);
    if (isFinished) {
      this.readers?.stateSettled();
      return context.running;
    }
    return context.running?.then(() => {
      this.methodEnded(message, context);
      this.fields?.saveSoon();
      this.readers?.stateSettled();
    });
  }

  private methodEnded(message: Message, context: MessageContext): void {
    this.isMidHandler = false;
    this.fields?.methodEnded(message, context.isCutOff === true);
  }

  stateSaved(): void {
    this.currentPause?.handlerEnded();
    this.mailbox.schedule();
    this.readers?.wake();
  }

  /** See `WorkerContext.save`. */
  async save(): Promise<void> {
    this.assertWritable('save');
    this.assertMayAct('change', false);
    const { durable, hosted, services, name } = this;
    // For example, a leftover timer called save(). The next activation may be on this node and have newer
    // state.
    if (this.isEnded)
      throw new NodeUnavailableError(services.node, `"${name}" has stopped on this node (${this.endReason})`);
    // During a move, the source node retains the state until this activation has saved it.
    if (!durable || this.phase === 'arriving') return this.readers?.saved();
    this.sleep?.noteActivity();
    const isDeferred = this.fields?.defersSave === true;
    if (!isDeferred) {
      durable.capture(true);
      this.fields?.setCheckpoint();
    }
    const queriesUpdated = isDeferred ? undefined : this.readers?.saved();
    const { runtime, saveTimeoutMs } = hosted.parts;
    return new Promise((resolve, reject) => {
      const failed = (why: string) => (): void =>
        reject(
          new NodeUnavailableError(
            services.node,
            `the state of "${name}" was not saved: ${services.storeFailureOf(name) ?? why}`,
          ),
        );
      const timer = runtime.after(
        saveTimeoutMs,
        failed(`the save wasn't confirmed within ${saveTimeoutMs} ms`),
      );
      const ended = (settle: () => void) => (): void => {
        timer.cancel();
        settle();
      };
      const send = ended(() => {
        durable.lineage?.changeConfirmed();
        resolve(queriesUpdated);
      });
      const fail = ended(failed('the worker has stopped'));
      if (!isDeferred) return durable.whenSaved(send, fail);
      this.fields?.checkpoint?.addWaitingSave(reject);
      return durable.afterRunningHandler({ send, fail, rolledBack: (error) => reject(error as Error) });
    });
  }

  get reminders(): readonly SavedReminder[] {
    return this.fields?.savedReminders ?? [];
  }

  /** See `WorkerContext.remind`. */
  remind(pattern: string, when: ReminderTime | ReminderSchedule, data: unknown): void {
    this.assertWritable('remind');
    if (this.isEnded) return;
    this.fields ??= new ActivationFields(this, {}, {});
    this.fields.remind(pattern, when, data);
  }

  pendingReminders(): readonly PendingReminder[] {
    return this.fields?.pendingReminders() ?? [];
  }

  fail(error: Error, failWorker: () => void): void {
    if (this.readers && !this.isEnded)
      this.readers.failure ??= handlerFailure(error, this.hosted.parts).error;
    if (this.fields && !this.isEnded) this.fields.fail(error, failWorker);
    else failWorker();
  }

  wallClock(): number {
    return this.hosted.parts.runtime.calendar.wallClock();
  }

  cancelReminder(pattern: string, key: string | undefined): void {
    this.assertWritable('cancelReminder');
    if (!this.isEnded) this.fields?.cancelReminder(pattern, key);
  }

  private assertWritable(method: string): void {
    if (this.readers) ReadOnlyRun.assertWritable(this, method);
  }

  sendWhenSaved(send: () => void): void {
    const { durable } = this;
    if (durable && !this.isEnded) durable.sendWhenSaved(this.fields?.checkpoint?.revocable(send) ?? send);
    else if (!durable?.isRejected) send();
  }

  expired(message: Message): void {
    const reason = message.queuedIn?.delayReason ?? 'it expired in the mailbox';
    const call = `the call "${message.pattern}" to "${this.name}"`;
    message.reply(new CallTimeoutError(call, message.timeoutMs, reason), undefined);
  }

  becameIdle(): void {
    this.sleep?.noteActivity();
    this.currentPause?.handlerEnded();
  }

  get isIdle(): boolean {
    if (this.isHandling || this.mailbox.size > 0 || this.readers?.isActive) return false;
    return this.currentPause === undefined && this.mayWork();
  }

  assertMayAct(effect: Effect, isDying: boolean): void {
    const why = whyStale(this, this.now(), effect, isDying);
    if (why === undefined) return;
    const reason = `"${this.name}" ${why}: the operation was rejected because another activation may be running`;
    throw new NotHandledError(this.services.node, reason);
  }

  /**
   * Resumes work that was waiting for startup, a lease, or the end of a pause.
   *
   * @param immediately true to allow handlers to run before this method returns
   */
  wake(immediately = false): void {
    this.workerContext?.wake();
    this.currentPause?.grantAccess();
    if (this.currentPause?.isUnused) this.currentPause = undefined;
    this.readers?.wake();
    if (immediately) this.mailbox.handleNow();
    else this.mailbox.schedule();
  }

  /** See `WorkerHost.pause`. */
  pause(timeoutMs: number, closedMs?: number): boolean | Promise<boolean> {
    // `closedMs` only matters if a handler can wait for another message to the same worker.
    return !this.isEnded && this.ensurePause().pause(timeoutMs, this.concurrency > 1 ? closedMs : undefined);
  }

  resume(fence = this.fence): void {
    this.fence = fence;
    if (this.transition('resume')) this.wake();
    this.currentPause?.resume();
    this.stateReturn?.workerStays();
  }

  /**
   * Implements `WorkerHost.packState`. If the `begin` hook throws synchronously, this method throws too
   * instead of rejecting.
   */
  packState(timeoutMs: number): PackedDecision | Promise<PackedDecision> {
    const { instance } = this;
    const { definition, isPinned } = this.hosted;
    if (!this.hasStarted || !instance) throw this.refusal();
    if (isPinned) return { kind: 'ignore' };
    if (!definition.begin) return { kind: 'restart' };
    if (definition.stay) this.stateReturn ??= new StateReturn(this, timeoutMs);
    let isLate = false;
    const result: unknown = this.ensurePause().runMethod('begin', timeoutMs, () => {
      const decision: unknown = this.runHook('begin', () => definition.begin?.(instance));
      return this.stateReturn ? this.stateReturn.watch(decision, () => isLate) : decision;
    });
    if (!(result instanceof Promise)) return this.encodeDecision(result);
    return result.then(
      (decision) => this.encodeDecision(decision),
      (error: unknown) => {
        isLate = true;
        throw error;
      },
    );
  }

  private encodeDecision(result: unknown): PackedDecision {
    const { definition, parts } = this.hosted;
    const decision = readDecision(result === undefined ? restart() : result);
    if (!decision) throw new TypeError(noDecisionText(definition.type, result));
    if (decision.kind !== 'resume') return { kind: decision.kind };
    // Record the state first, so that the `stay` hook receives it even if serialization fails.
    this.stateReturn?.statePacked(decision.state);
    const rules = { root: 'state', instances: 'refuse', maxBytes: parts.maxPayloadBytes } as const;
    return { kind: 'resume', state: parts.codec.encode(decision.state, rules) };
  }

  /**
   * Runs `@OnHandoff('stay')`. Like the `end` hook, it receives a copy of the state. If the state can't be
   * copied, the hook receives the original.
   */
  stay(state: unknown): unknown {
    const { definition, parts } = this.hosted;
    const { instance } = this;
    if (!instance) return undefined;
    const rules = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;
    let copy = state;
    try {
      copy = parts.codec.copy(state, rules);
    } catch {
      // The state never leaves this worker, so the original will do.
    }
    return this.runHook('stay', () => definition.stay?.(instance, copy));
  }

  /**
   * Saves changes made by a `conflict` or `stay` hook right away, because another message may never arrive.
   */
  accessEnded(): void {
    this.fields?.saveChanges();
    this.readers?.stateReplaced();
    this.wake();
  }

  /** See `WorkerHost.packFields`. */
  packFields(isAcknowledgedOnly: boolean): PackedFields | undefined {
    if (!this.hasStarted) throw this.refusal();
    if (this.hosted.isPinned) return undefined;
    return this.fields?.pack(isAcknowledgedOnly);
  }

  /** See `WorkerHost.mergeState`. */
  async mergeState({ state, fields }: MovedState, timeoutMs: number, lineage?: Lineage): Promise<void> {
    const { instance } = this;
    const { definition, parts, isPinned } = this.hosted;
    const { type, begin, conflict } = definition;
    if (!this.hasStarted || !instance) throw this.refusal();
    const saved = (fields ? parts.codec.decode(fields) : {}) as StateValues;
    const { [REMINDERS]: reminders, [RECORDS]: records } = saved;
    const mergeReminders = (): void => {
      if (reminders === undefined && !lineage) return;
      this.fields ??= new ActivationFields(this, {}, {});
      this.fields.mergeReminders((reminders ?? []) as readonly SavedReminder[], lineage);
    };
    if (isPinned || !conflict || (!state && begin)) {
      mergeReminders();
      return this.fields?.saveChanges();
    }
    const other = (): unknown =>
      state
        ? parts.codec.decode(state)
        : Object.fromEntries(unpackedFields(type, definition.fields ?? [], saved));
    const hook = async (): Promise<void> => {
      await this.runHook('conflict', () => conflict(instance, other()));
    };
    // Everything is saved in one revision when the exclusive access ends. The other activation stops even if the
    // hook fails, so its reminders come first.
    return this.ensurePause().runExclusively(timeoutMs, async (leftMs) => {
      mergeReminders();
      await this.ensurePause().runMethod('conflict', leftMs, hook);
      if (lineage && Buffer.isBuffer(records)) this.fields?.mergeRecords(records.toString('latin1'));
    });
  }

  /** Stops the activation and returns its queued messages. See `WorkerHost.stop` for `endsRegistration`. */
  end(reason: DieReason, endsRegistration: boolean): Message[] {
    this.durable?.captureIfDue();
    // The worker may have called stop(), but it's stopping for another reason, so release any delayed
    // replies.
    if (reason !== 'stopped' || !endsRegistration) this.sendLastReplies();
    this.transition('end');
    this.endReason = reason;
    this.endsRegistration = endsRegistration;
    this.stateReturn = undefined;
    this.hosted.gate.removeWaiter(this);
    const closed = this.mailbox.close();
    const queued = this.fields?.end(closed) ?? closed;
    const isFinal = this.isLastActivation || (endsRegistration && !this.isHandling);
    const waiting = this.readers ? [...this.readers.end(endsRegistration, isFinal), ...queued] : queued;
    this.sleep?.stop();
    if (this.durable) {
      this.services.stateEnded(this.name, endsRegistration);
      this.durable.close(this.isLastActivation);
    }
    // Abort in the node's async context, because the signal's listeners are worker code.
    if (this.workerContext)
      this.hosted.parts.context.runInAsyncScope(this.workerContext.abort, this.workerContext);
    this.currentPause?.workerEnded();
    return waiting;
  }

  /** Delays the replies of the remaining handlers until the returned function is called. */
  delayLastReplies(): () => void {
    this.delayedLastReplies ??= [];
    return () => this.sendLastReplies();
  }

  private sendLastReplies(): void {
    const delayed = this.delayedLastReplies ?? [];
    this.delayedLastReplies = undefined;
    for (const send of delayed) send();
  }

  /**
   * Marks a stopped activation as stale because it lost a name conflict (`conflict`) or permanently lost its
   * lease (`no-quorum`). The activation's last handler may still be running, and must not act under a lease
   * that the node gets later.
   */
  markStale(reason: DieReason): void {
    const hasMoved = this.endReason === 'moved' || this.endReason === 'drained';
    if (!hasMoved && (reason === 'conflict' || reason === 'no-quorum')) this.endReason = reason;
  }

  /**
   * Waits for running handlers, and then runs `@OnHandoff('die')`. Call it after `end`. `timeoutMs` applies
   * to each of the two steps. Returns `undefined` if there's nothing to wait for.
   */
  die(timeoutMs: number): Promise<void> | void {
    const isIdle = !this.isHandling && !this.currentPause?.isBusy;
    if (isIdle && !this.hosted.definition.die && !this.readers?.topics.size) this.instance = undefined;
    else return this.runDie(timeoutMs);
  }

  private async runDie(timeoutMs: number): Promise<void> {
    const { instance, endReason: reason } = this;
    const sleeping = this.sleep?.isAsleep === true;
    const { definition, isPinned } = this.hosted;
    if (this.isHandling || this.currentPause?.isBusy) await this.ensurePause().whenIdle(timeoutMs);
    if (this.readers && this.endsRegistration) await this.readers.finish();
    try {
      if (!instance || !reason || isPinned || !definition.die) return;
      await this.ensurePause().runMethod('die', timeoutMs, () =>
        this.runHook('die', () => definition.die?.(instance, reason, { sleeping })),
      );
    } catch (error) {
      this.lateFailure('die', error);
    } finally {
      // The worker's timers can keep this activation in memory for a long time, so release the instance.
      this.instance = undefined;
    }
  }

  lateFailure(phase: string, error: unknown): void {
    const { definition, parts } = this.hosted;
    parts.handlerFailed(definition.type, this.name, `@OnHandoff('${phase}')`, error);
  }

  refusal(): SwarmError {
    const { name, endReason } = this;
    if (endReason === undefined || this.endsRegistration) return new WorkerNotFoundError(name);
    return new NotHandledError(this.services.node, `"${name}" has stopped on this node (${endReason})`);
  }

  /**
   * Applies a lifecycle event. Returns false if the current phase ignores the event. No other method changes
   * the phase.
   */
  private transition(event: ActivationEvent): boolean {
    const next = ACTIVATION_TRANSITIONS[this.phase][event];
    if (next) this.phase = next;
    return next !== undefined;
  }

  private startInstance(instance: object, spec: ActivationSpec): Promise<void> | void {
    const { definition, parts } = this.hosted;
    if (spec.fields || alwaysHasState(definition)) {
      this.fields = new ActivationFields(this, instance, spec);
      if (!this.durable?.isSaved) this.fields.stateChanged();
    }
    if (!definition.start) return this.instanceStarted(instance, spec);
    const args: unknown = spec.args === null ? undefined : parts.codec.decode(spec.args);
    const starting: unknown = this.runHook('onWorkerStart', () =>
      definition.start?.(instance, this.context, args),
    );
    if (!isThenable(starting)) return this.instanceStarted(instance, spec);
    return Promise.resolve(starting).then(() => this.instanceStarted(instance, spec));
  }

  private instanceStarted(instance: object, { pinned, state, fields }: ActivationSpec): Promise<void> | void {
    this.instance = instance;
    this.assertNotEnded();
    if (pinned || !state) return this.open();
    // The source node's version of the class has both state fields and `begin`/`end` hooks, for compatibility
    // with nodes that don't accept fields. This version has no `end` hook, so the fields are enough.
    if (fields && !this.hosted.definition.end) return this.open();
    const unpacking = this.unpackState(instance, state);
    if (!isThenable(unpacking)) return this.stateUnpacked();
    return Promise.resolve(unpacking).then(() => this.stateUnpacked());
  }

  private stateUnpacked(): void {
    this.assertNotEnded();
    this.open();
  }

  private open(): void {
    const { definition, isStored } = this.hosted;
    this.durable?.capture(undefined, true);
    if (definition.feeds && this.instance) this.ensureReaders().topics.listen(this.instance);
    this.transition('started');
    if (isStored && definition.idleMs !== undefined) this.sleep = new Sleep(this, definition.idleMs);
    this.wake();
  }

  private unpackState(instance: object, state: Uint8Array): unknown {
    const { definition, parts } = this.hosted;
    if (!definition.end) {
      const reason = `${definition.type} has no @OnHandoff('end') hook to receive its handoff state; add one`;
      throw new WorkerStartError(this.name, reason);
    }
    // The bytes belong to this move alone, so the decoded values can share their memory.
    return this.runHook('end', () => definition.end?.(instance, parts.codec.decode(state, true)));
  }

  private assertNotEnded(): void {
    if (this.isEnded) throw new WorkerStartError(this.name, 'it was stopped while starting');
  }

  /** Like `runMethod`, but also passes the hook's error to `onError`. */
  runHook<T>(pattern: string, hook: () => T): T {
    const { definition, parts } = this.hosted;
    const report = (error: unknown): void =>
      parts.onError?.(error, { name: this.name, type: definition.type, kind: 'hook', pattern });
    return this.runMethod(parts.onError ? () => watchFailure(hook, report) : hook, pattern === 'die');
  }

  /** Runs worker code in an async context of its own, and in a scope with an empty call chain. */
  runMethod<T>(method: () => T, isDying = false): T {
    const scope = new CallScope(NO_CALLERS, this, isDying);
    const ended = (): void => scope.end();
    return this.hosted.parts.context.runInAsyncScope(() => {
      const result = scopeStorage.run(scope, method);
      // Only observe native promises. Calling `then` on another thenable, such as a query builder, could run
      // it twice.
      if (types.isPromise(result)) result.then(ended, ended);
      else if (!isThenable(result)) ended();
      return result;
    });
  }

  private now(): number {
    return this.hosted.parts.runtime.now();
  }

  ensurePause(): Pause {
    this.currentPause ??= new Pause(this, this.hosted.parts.runtime);
    return this.currentPause;
  }

  /**
   * Replies to a message whose handler has finished. Checks the current lease, which may have been renewed
   * since the handler started.
   */
  reply(message: Message, error: SwarmError | undefined, answer: Body | undefined): void {
    const { gate, delayedReplies } = this.hosted;
    if (this.delayedLastReplies && message.kind === 'call') {
      this.delayedLastReplies.push(() => this.reply(message, error, answer));
      return undefined;
    }
    if (!gate.underLease || message.kind !== 'call') return message.reply(error, answer);
    const now = this.now();
    const why = whyStale(this, now, 'message', false);
    if (why === undefined) {
      const { openUntil } = gate;
      if (openUntil === Infinity) return message.reply(error, answer);
      // A local caller receives the reply immediately, so it can't expire in transit.
      if (message.from === this.services.node || !delayedReplies.expiresSoon(now))
        return message.reply(error, answer, openUntil);
      return this.replyAfterRenewal(message, error, answer, now);
    }
    const reason = `"${this.name}" ${why}: the message may or may not have been handled`;
    return message.reply(new NodeUnavailableError(this.services.node, reason), undefined);
  }

  /**
   * Replies once the lease is renewed. Copies the reply, because the worker could mutate the object in the
   * meantime.
   */
  private replyAfterRenewal(
    message: Message,
    error: SwarmError | undefined,
    answer: Body | undefined,
    now: number,
  ): void {
    const { gate, delayedReplies, parts } = this.hosted;
    const { openUntil } = gate;
    const rules = { root: 'answer', instances: 'flatten', maxBytes: parts.maxPayloadBytes } as const;
    let copy = answer;
    try {
      if (answer && 'value' in answer) copy = { value: parts.codec.copy(answer.value, rules) };
    } catch (failure) {
      return this.reply(message, failure as SwarmError, undefined);
    }
    return delayedReplies.delay(message.deadline, now, () =>
      message.reply(error, copy, this.validityOf(openUntil)),
    );
  }

  /**
   * Returns the expiration time of a reply that was produced under a lease ending at `until`. A renewal
   * extends it, unless the activation is stale.
   */
  private validityOf(until: number): number | undefined {
    const { openUntil } = this.hosted.gate;
    if (whyStale(this, this.now(), 'message', false) !== undefined) return until;
    return openUntil === Infinity ? undefined : Math.max(until, openUntil);
  }
}

function noDecisionText(type: string, result: unknown): string {
  return `${type}: @OnHandoff('begin') returned "${messageOf(result)}"; return resume(state), restart(), or ignore()`;
}
