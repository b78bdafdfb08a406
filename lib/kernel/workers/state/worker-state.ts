// Manages an activation's state, which consists of its state fields and reminders. Restores the state at
// startup, and serializes it for moves, replicas, and the store. parts/ has the rules for each part of it.
import { asFullState } from '../../../common/entries/index.js';
import { NodeUnavailableError, PayloadTooLargeError, type SwarmError } from '../../../common/errors/index.js';
import { bytesOf, type StateBytes } from '../../../common/payload/state-bytes.js';
import type { CallAttempt } from '../../../protocol/call-attempt.js';
import type { SavedReminder } from '../../../stores/index.js';
import { type CallScope, scopeStorage } from '../handlers/call-scope.js';
import { Checkpoint, logRollback, type RevertibleState } from '../fields/checkpoint.js';
import { DurableState, type DurableStateOwner } from '../revisions/durable-state.js';
import { copyOfReply, EndedMessage, unsavedOutcome } from '../fields/ended-message.js';
import { FieldSerializer, type Snapshot } from '../fields/field-serializer.js';
import type { Body, Message } from '../mailbox/message.js';
import { countIfRejected, ifSuspect, soleAuthorOf } from '../reminders/rejected-attempts.js';
import { ReminderAttempt } from '../reminders/reminder-attempt.js';
import { withoutMarker } from '../reminders/reminder-retry.js';
import type { PendingReminder, ReminderSchedule, ReminderTime } from '../api/reminder-time.interface.js';
import { ReminderTurn } from '../reminders/reminder-turn.js';
import { Reminders } from '../reminders/reminders.js';
import type { HandlerEntry } from '../api/worker-definition.interface.js';
import type { ActivationSpec, PackedFields } from './activation.interface.js';
import { CallRecords } from '../deduplication/call-records.js';
import { splitRecords, withRecords } from '../revisions/record-format.js';
import { OwnLineage, readLineage } from '../revisions/lineage.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { TurnState } from '../reminders/turn-state.interface.js';
import { needsClaimCheck } from '../handlers/hosted-type.js';
import type { JournalChanges, WorkerCollections } from '../collections/worker-collections.js';
import type { LoadedState } from './load-collections.js';
import { bindOutputs } from '../tasks/bind-outputs.js';
import { canGuardStateFields, guardStateFields } from '../tasks/task-scope.js';
import { type JournalEntries, plainJournalsOf } from '../tasks/journal-entries.js';
import { Tasks } from '../tasks/tasks.js';
import { attemptBytesOf, isOverfilled } from './application-data.js';
import { journalsFor } from './reminders-part.js';
import type { MergeStep, RivalState, StateHolders } from './state-part.interface.js';
import { REVERSED_PARTS, STATE_PARTS } from './state-parts.js';
import type { RelayFields } from '../outbox/relay-fields.js';
import { Relays } from '../outbox/relays.js';
import { RolledBackHandler } from './rolled-back-handler.js';
import { restartAfterRollback } from './rollback-restart.js';

/**
 * Maximum time that a `fail()` call in a reminder's handler waits for the handler to return and for the
 * failed attempt to be saved.
 */
const FAIL_WITHIN_MS = 1_000;

export class WorkerState implements DurableStateOwner, RevertibleState, StateHolders, TurnState {
  /** The state's revision tracker. Set only if the state is replicated or persisted. */
  readonly durable: DurableState | undefined;
  readonly serializer: FieldSerializer;
  /** See `DurableState.lineage`. */
  readonly lineage: OwnLineage | undefined;
  /** The outcomes of calls that may be retried. Set once the worker has had one, or if its class has `retryCalls`. */
  records: CallRecords | undefined;
  /** Set if the class has task fields. */
  readonly tasks: Tasks | undefined;
  /** Set if the class has an outbox, an inbox, or a projection. */
  declare readonly relays: Relays | undefined;
  /** The message whose handler is running, if an error rolls it back. */
  declare atomic: Message | undefined;
  /** Set once a task has had a long journal. */
  declare journals: JournalEntries | undefined;
  /** What the last `encodeFields` would change in the entry log. */
  declare private journalChanges: JournalChanges | undefined;
  /** The revision that `pack` has returned, unless the worker has resumed since. */
  packedRevision: number | undefined;
  /** The worker's reminders. Created when the first reminder is set. */
  ownReminders: Reminders | undefined;
  /** Set while a handler that can be rolled back is running. That requires `concurrency: 1`. */
  checkpoint: Checkpoint | undefined;
  /** The patterns of the unsaved reminders that other code has set or canceled during a handler or a move. */
  private outsideReminders: Set<string> | undefined;
  /** Stops the worker as failed. Set while a `fail()` from a reminder's handler or a task waits for a save. */
  private failWorker: (() => void) | undefined;
  declare awaitsRestart: true | undefined;
  /** Counts the rollbacks to the latest revision. See `lostChangesError`. */
  declare rollbacks: number | undefined;

  /**
   * Restores an earlier activation's state, if any, into a new instance.
   *
   * @throws UnreadableStateError if a field's `unpack` function fails, or UnserializableError if an initial value
   * can't be serialized
   */
  constructor(
    readonly owner: OwningActivation,
    instance: object,
    spec: Pick<ActivationSpec, 'fields' | 'revision' | 'isSaved' | 'wasPaused'>,
    loaded?: LoadedState,
  ) {
    const { revision = 0, isSaved = false } = spec;
    const { fields } = loaded ?? spec;
    const { definition, parts, isDurable, isStored } = owner.hosted;
    const split = fields && splitRecords(parts.codec, fields);
    bindOutputs(owner, instance);
    const values = definition.tasks ? guardStateFields(owner, instance) : instance;
    this.serializer = new FieldSerializer(owner, values, loaded?.collections);
    if (definition.relays)
      this.relays = new Relays(
        { owner, state: this, instance, fields: values as RelayFields, wasPaused: spec.wasPaused === true },
        definition.relays,
      );
    if (definition.tasks) this.tasks = new Tasks(owner, this, instance, spec.wasPaused === true);
    if (isDurable && !isStored)
      this.lineage = new OwnLineage(
        owner.fence,
        parts.services.node,
        split && readLineage(split.lineage, revision),
      );
    if (isDurable) {
      const { fields: found = this.encodeFields(), records } = split ?? {};
      const bytes = withRecords(
        loaded?.clientKeys?.saveWith(found) ?? found,
        records,
        this.collections?.keys.count,
      );
      this.durable = new DurableState(this, bytes, revision, isSaved || revision === 0, found);
    }
    if (split) {
      const found = {
        head: this.serializer.decode(bytesOf(split.fields)),
        records: split.records,
        entries: loaded,
      };
      for (const part of STATE_PARTS) part.restore(this, found);
    }
    if (definition.retryCalls) this.keepRecords();
  }

  get collections(): WorkerCollections | undefined {
    return this.serializer.collections;
  }

  get name(): string {
    return this.owner.name;
  }

  get isStored(): boolean {
    return this.owner.hosted.isStored;
  }

  get isVersioned(): boolean {
    return (this.owner.hosted.definition.version ?? 0) > 0 || this.relays?.ending.isCertain === true;
  }

  get runsHandler(): boolean {
    return this.owner.runsHandler;
  }

  get isMidHandler(): boolean {
    return this.owner.isMidHandler;
  }

  get isHandedOver(): boolean {
    return this.packedRevision !== undefined && this.owner.isPaused;
  }

  /** True if the worker must not handle messages: it has called `fail()`, is waiting for a save, or has a rival. */
  get blocksMessages(): boolean {
    if (this.failWorker !== undefined || this.durable?.blocker) return true;
    return this.lineage !== undefined && this.owner.hosted.parts.services.isContested(this.owner.name);
  }

  /** True if a `save()` from the calling code must wait, so that no revision holds half of a call that is retried or rolled back. */
  private get defersSave(): boolean {
    const { records, checkpoint } = this;
    if (!records && !this.atomic) return false;
    return checkpoint ? !checkpoint.isInHandler : records?.isOutsideHandler === true;
  }

  keepRecords(): void {
    if (this.durable) this.records ??= new CallRecords(this.owner, this.durable, this.serializer);
  }

  /** See `MailboxOwner.mayHaveRecord`. */
  mayHaveRecord(attempt: CallAttempt): boolean {
    return this.records?.mayInclude(attempt) === true;
  }

  get reminders(): Reminders {
    if (!this.ownReminders) {
      this.ownReminders = new Reminders(this.owner, this.tasks);
      if (this.checkpoint) this.ownReminders.checkpoint();
    }
    return this.ownReminders;
  }

  get savedReminders(): readonly SavedReminder[] {
    return this.ownReminders?.kept ?? [];
  }

  now(): number {
    return this.owner.hosted.parts.runtime.now();
  }

  encodeFields(): StateBytes {
    const kept = this.ownReminders?.kept;
    const journals = journalsFor(this, kept);
    if (!journals) return this.serializer.encodeFields(kept);
    if (!this.owner.hosted.isDurable)
      return this.serializer.encodeFields(journals.split(kept ?? []).reminders);
    const plan = (this.journalChanges = journals.plan(kept ?? [], this.collections?.nextId ?? 1));
    return this.serializer.encodeFields(plan.reminders, plan);
  }

  commitJournals(): void {
    if (!this.journalChanges) return;
    this.serializer.commitJournals(this.journalChanges);
    this.journalChanges = undefined;
  }

  get savedBytes(): number {
    return this.collections?.savedBytes ?? this.durable?.fields.length ?? 0;
  }

  /** @throws PayloadTooLargeError if the latest revision can't grow by this much */
  assertRoom(bytes: number): void {
    const { definition, parts } = this.owner.hosted;
    const size = this.savedBytes + bytes;
    if (size > parts.maxPayloadBytes && size - this.attemptBytes() > parts.maxPayloadBytes)
      throw new PayloadTooLargeError(
        `the state of ${definition.type} with room for a step's result`,
        size,
        parts.maxPayloadBytes,
      );
  }

  attemptBytes(): number {
    return attemptBytesOf(this);
  }

  isOverfilledBy(head: StateBytes, journalBytes: number): boolean {
    return isOverfilled(this, head, journalBytes);
  }

  isSerializable(): boolean {
    try {
      this.encodeFields();
      return true;
    } catch {
      return false;
    }
  }

  restoreFields(bytes: Uint8Array): void {
    this.rollbacks = (this.rollbacks ?? 0) + 1;
    const revision = this.serializer.decode(bytes);
    for (const part of REVERSED_PARTS) part.rollBack(this, revision);
    if (this.outsideReminders)
      logRollback(this.owner, "its state couldn't be serialized", [], [...this.outsideReminders], false);
    this.outsideReminders = undefined;
    this.setCheckpoint(this.checkpoint?.hasSaved);
    this.owner.readers?.stateReplaced();
  }

  stateChanged(): void {
    const { durable, owner } = this;
    this.outsideReminders = undefined;
    if (durable) owner.hosted.parts.services.stateChanged(owner.name, durable);
  }

  get needsClaimCheck(): boolean {
    return needsClaimCheck(this.owner.hosted);
  }

  checkClaim(done: (isHeld: boolean) => void): void {
    this.owner.hosted.parts.services.checkClaim(this.owner.name, done);
  }

  stateSaved(): void {
    this.owner.stateSaved();
  }

  afterHandlers(capture: () => void): void {
    this.owner.hosted.parts.runtime.deferLast(capture);
  }

  /**
   * Serializes the state for a move or a name conflict. If the state is durable, the result excludes an
   * unfinished handler's changes.
   */
  pack(isAcknowledgedOnly: boolean, maxBytes: number | undefined): PackedFields {
    if (!this.isMidHandler) this.durable?.capture();
    const { durable, collections } = this;
    const extraTimeMs = collections?.extraTimeMs ?? 0;
    if (!durable) {
      const plain = this.encodePlainForm();
      return { fields: bytesOf(this.isVersioned ? asFullState(plain) : plain), revision: 0, extraTimeMs };
    }
    this.packedRevision = durable.revision;
    const revision = isAcknowledgedOnly ? Math.max(durable.savedRevision, 0) : durable.revision;
    const bytes = durable.replicaBytes(isAcknowledgedOnly, maxBytes, revision);
    const stateBytes = collections?.savedBytes ?? durable.fields.length;
    return {
      fields: bytesOf(bytes),
      revision,
      recordBytes: Math.max(bytes.length - Math.min(stateBytes, this.owner.hosted.parts.maxPayloadBytes), 0),
      extraTimeMs,
    };
  }

  /** Called when the worker resumes. Saves the changes that timers have made since `pack`. */
  workerStays(): void {
    if (this.packedRevision === undefined) return;
    this.packedRevision = undefined;
    if (!this.runsHandler) this.outsideReminders = undefined;
    this.durable?.captureIfDue();
  }

  /** See `WorkerHost.peekFields`. */
  peek(maxBytes: number): StateBytes {
    const { durable, collections } = this;
    if (!collections || collections.bytes > maxBytes) return durable?.fields ?? this.encodeFields();
    return durable ? collections.plainForm(durable.fields) : this.encodePlainForm();
  }

  private encodePlainForm(): StateBytes {
    const kept = this.ownReminders?.kept;
    const { reminders = kept, journals } = journalsFor(this, kept)?.split(kept ?? []) ?? {};
    return this.serializer.encodePlainForm(reminders, journals && plainJournalsOf(journals));
  }

  /** Takes over what must survive of an activation that has lost a conflict. */
  merge(rival: RivalState, step: MergeStep): void {
    for (const part of STATE_PARTS) part.merge(this, rival, step);
  }

  /** Called before a handler runs with `concurrency: 1`. Returns the function to run, if it's not the handler's. */
  handlerStarts(
    message: Message,
    handler: HandlerEntry,
    scope: CallScope,
  ): HandlerEntry['invoke'] | undefined {
    const invoke = this.records?.handlerStarts(message, handler, scope);
    // The records have captured all earlier changes.
    if (message.attempt?.key !== undefined) this.openCheckpoint(scope, this.durable?.fields);
    else if (handler.rollsBack) this.openCheckpoint(scope, this.snapshot());
    if (handler.rollsBack) this.atomic = message;
    const { author } = message;
    if (author) {
      scope.suspectId = ifSuspect(this.owner, ...author);
      // A retry belongs to a run whose failure has been counted.
      if (!message.attempt?.isRetry) message.onReply(() => countIfRejected(this.owner, ...author));
    }
    return invoke;
  }

  private snapshot(): Snapshot | StateBytes | undefined {
    try {
      return this.serializer.snapshot();
    } catch {
      // It isn't the next handler's fault. The capture reports the error, and rolls the value back.
      this.durable?.captureChanges((error) => this.saveFailed(error));
      return this.durable?.fields;
    }
  }

  /**
   * Called when a handler's method has finished, which can be after an interceptor has replied. Rolls back a call with
   * an idempotency key if it was cut off, because its result must not become the reply to its repeats.
   *
   * @param thrown `undefined` unless the handler has thrown
   */
  methodEnded(message: Message, scope: CallScope, isCutOff: boolean, thrown?: unknown): void {
    const { atomic } = this;
    const checkpoint = this.closeCheckpoint();
    if (atomic) this.atomic = undefined;
    const { isEnded, isLastActivation } = this.owner;
    // An unregistered worker still sends its last handler's casts.
    if (checkpoint && (!isEnded || isLastActivation)) {
      if (isCutOff && !isEnded && message.attempt?.key !== undefined) {
        checkpoint.rollBack(`the call "${message.pattern}" was aborted`, true);
        this.records?.handlerAborted(message, checkpoint.hasSaved);
      } else if (atomic && thrown !== undefined) {
        checkpoint.rollBackQuietly(`the handler "${message.pattern}" threw`);
        if (checkpoint.isRolledBack && !checkpoint.hasSaved) this.records?.handlerUndone(message);
      }
    }
    if (checkpoint) this.ownReminders?.commit();
    if (thrown !== undefined && !atomic) this.methodThrew(message, scope, thrown);
  }

  /**
   * Rolls back a handler that a collection's error has ended, as the same value in a plain field would. With a
   * `concurrency` above 1, that would silently undo half of the other running handlers.
   */
  private methodThrew({ pattern }: Message, scope: CallScope, thrown: unknown): void {
    const { durable, owner } = this;
    const { hosted, name } = owner;
    if (!durable || owner.isEnded || owner.isEnding || hosted.definition.concurrency !== 1) return;
    if (!this.collections?.hasRejectedWith(thrown)) return;
    // From now on, handlers that finish in the same tick no longer share a capture, or a rollback.
    hosted.hasUnserializableFields = true;
    const reason = `the changes to "${name}" were rolled back, because a collection rejected a value of "${pattern}" in the same tick`;
    this.revoke(scope, `the handler "${pattern}" threw`);
    this.discardChanges(new NodeUnavailableError(hosted.parts.services.node, reason));
  }

  revoke(scope: CallScope, cause: string): void {
    const { owner, collections, serializer } = this;
    const { instance } = owner;
    scope.rollback = new RolledBackHandler(owner, cause);
    // Only a worker that has had a rollback pays for the checks.
    if (collections) collections.hasRevokedCode = true;
    if (instance && canGuardStateFields(owner, instance))
      serializer.instance = guardStateFields(owner, instance);
  }

  /** Restarts the worker from its state, because a rollback has left its instance unusable. Messages wait for the next one. */
  replaceInstance(problem: string): void {
    if (!this.awaitsRestart && restartAfterRollback(this.owner, problem)) this.awaitsRestart = true;
  }

  discardChanges(reason: unknown): void {
    try {
      this.durable?.discardChanges(reason);
    } catch (error) {
      // `unpack` threw, so only a restart can discard the handler's changes.
      this.owner.context.fail(error as Error);
    }
  }

  /** Saves a finished handler's state changes, and replies to the caller once they're saved. */
  handlerEnded(message: Message, thrown: SwarmError | undefined, returned: Body | undefined): void {
    const { durable, owner, records } = this;
    const replay = records?.takeReplay();
    const modified = this.collections?.checkLoans();
    if (modified && !durable) return this.failUnsaved(message, modified);
    const error = replay ? replay.error : thrown;
    const answer = replay ? replay.answer : returned;
    const isCall = message.kind === 'call';
    const awaitsSave = isCall || message.needsReceipt;
    // If the handler outlived its activation, the next activation starts without the handler's changes.
    if (durable && owner.isEnded && !owner.isLastActivation)
      return owner.reply(message, awaitsSave ? unsavedOutcome(owner, message, error) : error, undefined);
    if (!durable) return owner.reply(message, error, answer);
    let [outcome, copy] = [error, undefined as Body | undefined];
    try {
      if (isCall) copy = copyOfReply(owner.hosted.parts, answer, message.attempt ? undefined : message.from);
    } catch (failure) {
      outcome = failure as SwarmError;
    }
    if (!owner.isEnded)
      records?.handlerEnded(message, outcome, copy && 'bytes' in copy ? copy.bytes : undefined);
    message.isJoint = true;
    const ended = new EndedMessage(owner, message, outcome, copy);
    if (awaitsSave)
      message.delayReason = "the worker handled it, but its state changes haven't been saved yet";
    else owner.reply(message, error, undefined);
    // A replay is final, so it must not share a capture that a later handler could make fail.
    const isAlone = owner.hosted.hasUnserializableFields || replay !== undefined || modified !== undefined;
    const soleAuthor = message.author && soleAuthorOf(owner, ifSuspect(owner, ...message.author));
    durable.handlerEnded(ended, isAlone || soleAuthor !== undefined);
    return soleAuthor ? durable.blockUntilSaved(owner, soleAuthor) : undefined;
  }

  /** Fails a message whose changes can't be rolled back, because the state has no revisions. */
  private failUnsaved(message: Message, error: SwarmError): void {
    const { hosted, name } = this.owner;
    hosted.parts.handlerFailed(hosted.definition.type, name, message.pattern, error);
    this.owner.reply(message, message.kind === 'call' ? error : undefined, undefined);
  }

  /** Saves the state for `WorkerContext.save()`. */
  save(durable: DurableState): Promise<void> {
    const { owner } = this;
    const { hosted, name } = owner;
    if (this.atomic?.deliveryId !== undefined && this.checkpoint?.isInHandler)
      throw new TypeError(
        `"${name}" called save() in "${this.atomic.pattern}", so a retry of this outbox message would repeat its changes; remove the call`,
      );
    // The caller may have changed an object that is no longer part of the state.
    if (this.awaitsRestart && !this.isInHandler)
      throw new NodeUnavailableError(
        hosted.parts.services.node,
        `the state of "${name}" was not saved: the worker is restarting after a rollback`,
      );
    const isTooLate = this.isHandedOver && !durable.isUnchanged();
    if (isTooLate) durable.expectCapture();
    const isDeferred = isTooLate || this.defersSave;
    if (!isDeferred) {
      // A capture that throws would also roll back.
      if (owner.isEnding) this.encodeFields();
      const reminderId = this.ownReminders?.suspectIdOf(ReminderAttempt.current(owner)?.reminder);
      const scope = scopeStorage.getStore();
      const soleAuthor = soleAuthorOf(owner, reminderId ?? (scope?.isRunning ? scope.suspectId : undefined));
      try {
        durable.capture(true);
      } catch (error) {
        if (scope?.actor.context === owner.context) scope.rollbacks = (scope.rollbacks ?? 0) + 1;
        throw error;
      }
      if (soleAuthor) durable.blockUntilSaved(owner, soleAuthor);
      this.setCheckpoint();
    }
    const queriesUpdated = isDeferred ? undefined : owner.readers?.saved();
    const { runtime, saveTimeoutMs, services } = hosted.parts;
    return new Promise((resolve, reject) => {
      const failed = (why: string) => (): void =>
        reject(
          new NodeUnavailableError(
            services.node,
            `the state of "${name}" was not saved: ${services.lastStoreErrorOf(name) ?? why}`,
          ),
        );
      const timedOut = failed(`the save wasn't confirmed within ${saveTimeoutMs} ms`);
      let timer = runtime.after(saveTimeoutMs, () => {
        if (hosted.isStored && services.maySaveThroughPeer()) timer = runtime.after(saveTimeoutMs, timedOut);
        else timedOut();
      });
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
      this.checkpoint?.addWaitingSave(reject);
      return durable.afterRunningHandler({ send, fail, rolledBack: (error) => reject(error as Error) });
    });
  }

  /** See `WorkerContext.remind`. */
  remind(pattern: string, when: ReminderTime | ReminderSchedule, data: unknown): void {
    const { owner, durable, lineage } = this;
    // The changes of `onWorkerStart` aren't in the lineage.
    const hasOrigin = durable && owner.hasStarted && owner.hosted.definition.conflict;
    this.reminders.add(pattern, when, data, hasOrigin ? lineage?.changeIn(durable.revision + 1) : undefined);
    this.reminderChanged(pattern, when.key ?? '');
  }

  cancelReminder(pattern: string, key = ''): void {
    if (this.ownReminders?.remove({ pattern, key })) this.reminderChanged(pattern, key);
  }

  reminderChanged(pattern: string, key: string): void {
    ReminderAttempt.current(this.owner)?.reminderChanged(pattern, key);
    if (!this.runsHandler) this.saveSoon();
    if (this.runsHandler ? !this.isInHandler : this.isHandedOver)
      (this.outsideReminders ??= new Set()).add(pattern);
  }

  /** True if the calling code is part of the running handler, and not, for example, a timer. */
  get isInHandler(): boolean {
    return this.checkpoint?.isInHandler ?? scopeStorage.getStore()?.isRunning === true;
  }

  pendingReminders(): readonly PendingReminder[] {
    return this.ownReminders?.pending(ReminderAttempt.current(this.owner)?.reminder) ?? [];
  }

  /** Runs the due reminders. */
  runReminders(): Promise<void> {
    return new ReminderTurn(this.owner, this).run().then(() => {
      if (this.failWorker) this.durable?.whenSaved(this.failWorker);
    });
  }

  /** See `WorkerHost.interruptReminders`. */
  interruptReminders(): void {
    const { durable, ownReminders } = this;
    if (!ownReminders) return;
    // A handler may ignore its signal, so the markers can't wait for the next capture.
    if (ownReminders.removeMarkers())
      durable?.revise(this.serializer.mapReminders(durable.fields, withoutMarker));
    for (const attempt of ownReminders.attempts) attempt.interrupt();
  }

  openCheckpoint(scope: CallScope, fields: Snapshot | StateBytes | undefined, hasSaved = false): void {
    this.checkpoint = new Checkpoint(this.owner, this, scope, fields, hasSaved);
    this.ownReminders?.checkpoint();
    this.outsideReminders = undefined;
  }

  /** Moves the running handler's checkpoint to the latest revision. Call it right after `DurableState.capture()`. */
  private setCheckpoint(hasSaved = true): void {
    if (this.checkpoint) this.openCheckpoint(this.checkpoint.scope, this.durable?.fields, hasSaved);
  }

  closeCheckpoint(): Checkpoint | undefined {
    const { checkpoint } = this;
    this.checkpoint = undefined;
    this.collections?.closeCheckpoint();
    return checkpoint;
  }

  rollBackReminders(): string[] {
    const patterns = [...(this.outsideReminders ?? [])];
    this.outsideReminders = undefined;
    this.ownReminders?.rollBack();
    return patterns;
  }

  /**
   * Handles `WorkerContext.fail()`. Inside a reminder's handler, the failed attempt is saved before the
   * worker stops. Otherwise, the next activation would retry the reminder without any backoff. Likewise, a task's
   * results are saved first, or its last step would run again.
   */
  fail(error: Error, failWorker: () => void): void {
    if (this.tasks?.workerFails() && this.durable) {
      this.failWorker ??= failWorker;
      return this.durable.afterFinishedHandlers({ send: failWorker, fail() {} });
    }
    const attempt = ReminderAttempt.current(this.owner);
    if (!attempt || !this.durable) return failWorker();
    attempt.fail(error);
    this.failWorker ??= failWorker;
    // The handler may be waiting for `ctx.signal`. `failWorker` does nothing once the activation has stopped.
    this.owner.hosted.parts.runtime.after(FAIL_WITHIN_MS, failWorker);
    return undefined;
  }

  /**
   * Saves changes made outside a message handler. Does nothing while a handler is running, because the state
   * is saved after the handler anyway.
   */
  saveChanges(): void {
    const { durable, owner } = this;
    if (!durable || owner.runsHandler || !owner.hasStarted || owner.isEnded) return;
    try {
      durable.capture(true);
    } catch (error) {
      this.saveFailed(error);
    }
  }

  /** Saves changes at the end of the tick, so that a timer's related changes share one revision. */
  saveSoon(): void {
    const { durable, owner } = this;
    if (owner.hasStarted && !owner.isEnded) durable?.captureSoon((error) => this.saveFailed(error));
  }

  private saveFailed(error: unknown): void {
    const { hosted, name } = this.owner;
    hosted.parts.handlerFailed(hosted.definition.type, name, 'save()', error);
  }

  /** Called when the activation stops. */
  end(endsRegistration: boolean): void {
    const { name, hosted, endReason } = this.owner;
    const { type } = hosted.definition;
    if (
      this.outsideReminders &&
      (endReason === 'moved' || endReason === 'drained') &&
      !this.durable?.isUnchanged()
    )
      hosted.parts.warnOnce(
        `${type} lost a late change`,
        `${type} "${name}" changed a reminder, a task, or its outbox outside a handler after a move had taken its state, so that change is lost. Send the results of background work to the worker as a message`,
      );
    for (const part of REVERSED_PARTS) part.end(this, endsRegistration);
  }
}
