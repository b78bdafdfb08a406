// The state of one activation, which consists of its kept fields and its reminders: sets it at the start, and encodes it for moves and for
// copies elsewhere.
import type { SwarmError } from '../errors/index.js';
import { bytesOf, type KeptBytes, keepBytes } from '../payload/kept-bytes.js';
import { REMINDERS, type KeptReminder } from '../stores/index.js';
import { DurableState, type DurableStateOwner } from './durable-state.js';
import { EndedMessage, unknownOutcome } from './ended-message.js';
import { encodeFields, setFields, type KeptValues } from './kept-fields.js';
import type { Body, Message } from './message.js';
import { Reminders, type RemindersOwner } from './reminders.js';
import type { DieReason } from './worker-definition.interface.js';
import type { ActivationSpec, PackedFields } from './worker-host.interface.js';

/** Dependencies of the fields on their activation. */
export interface FieldsOwner extends RemindersOwner {
  readonly fence: number;
  readonly endReason: DieReason | undefined;
  readonly runsHandler: boolean;
  /** Runs a method of the user in the scope of the worker. */
  runMethod<T>(method: () => T): T;
  readonly hasStarted: boolean;
  /** Logs an error of the worker that no caller gets. */
  lateFailure(phase: string, error: unknown): void;
  /** Nothing waits for other nodes any more. */
  stateHeld(): void;
  /** Replies to a message whose handler has ended. */
  reply(message: Message, error: SwarmError | undefined, answer: Body | undefined): void;
}

export class ActivationFields implements DurableStateOwner {
  /** Set if other nodes hold copies of the state. */
  readonly durable: DurableState | undefined;
  /** Kept fields that this version of the class does not have. The next version gets them back. */
  private unknownFields: KeptValues | undefined;
  /** Created for the first reminder. */
  private ownReminders: Reminders | undefined;

  /**
   * Sets the fields of a new instance, if an earlier activation has left a state.
   *
   * @throws what `unpack` of a field throws, and UnserializableError if a field has a first value that cannot be kept
   */
  constructor(
    private readonly owner: FieldsOwner,
    private readonly instance: object,
    { fields, revision = 0, isSaved = false }: Pick<ActivationSpec, 'fields' | 'revision' | 'isSaved'>,
  ) {
    if (fields) this.restoreFields(fields);
    if (owner.hosted.isDurable)
      this.durable = new DurableState(
        this,
        fields ? keepBytes(fields) : this.encodeFields(),
        revision,
        isSaved || revision === 0,
      );
  }

  get runsHandler(): boolean {
    return this.owner.runsHandler;
  }

  get reminders(): Reminders {
    this.ownReminders ??= new Reminders(this.owner);
    return this.ownReminders;
  }

  get keptReminders(): readonly KeptReminder[] {
    return this.ownReminders?.kept ?? [];
  }

  now(): number {
    return this.owner.hosted.parts.runtime.now();
  }

  encodeFields(): KeptBytes {
    const { definition, parts } = this.owner.hosted;
    const { type, fields = [] } = definition;
    const encode = (): KeptBytes =>
      encodeFields(
        type,
        this.instance,
        fields,
        this.unknownFields,
        this.ownReminders?.kept,
        parts.codec,
        parts.maxPayloadBytes,
      );
    // Only `pack` is code of the worker, and a scope costs as much as the encoding of a small state.
    return fields.some(({ pack }) => pack) ? this.owner.runMethod(encode) : encode();
  }

  restoreFields(bytes: Uint8Array): void {
    const { definition, parts } = this.owner.hosted;
    const { type, fields = [] } = definition;
    const { [REMINDERS]: reminders, ...values } = parts.codec.decode(bytes) as KeptValues;
    this.unknownFields = this.owner.runMethod(() => setFields(type, this.instance, fields, values));
    if (reminders !== undefined || this.ownReminders)
      this.reminders.restore((reminders as readonly KeptReminder[] | undefined) ?? []);
  }

  stateChanged(): void {
    const { durable, owner } = this;
    if (durable) owner.hosted.parts.services.stateChanged(owner.name, durable);
  }

  stateHeld(): void {
    this.owner.stateHeld();
  }

  afterHandlers(capture: () => void): void {
    this.owner.hosted.parts.runtime.deferLast(capture);
  }

  /** Packs the fields for a move. */
  pack(): PackedFields {
    const { durable } = this;
    if (!durable) return { fields: bytesOf(this.encodeFields()), revision: 0 };
    durable.capture();
    return { fields: bytesOf(durable.bytes), revision: durable.revision };
  }

  /** Saves what the handler of a message has changed. Its caller gets the outcome when other nodes hold what that may reveal. */
  handlerEnded(message: Message, error: SwarmError | undefined, answer: Body | undefined): void {
    const { durable, owner } = this;
    const isCall = message.kind === 'call';
    // The next activation begins without the changes of a handler that outlives its own.
    if (durable && owner.isEnded)
      return owner.reply(message, error ?? (isCall ? unknownOutcome(owner) : undefined), undefined);
    const reminder = this.ownReminders?.handled(message);
    if (!durable) return owner.reply(message, error, answer);
    let [outcome, kept] = [error, undefined as Body | undefined];
    try {
      if (isCall) kept = this.copyOf(answer, message.from);
    } catch (failure) {
      outcome = failure as SwarmError;
    }
    message.isJoint = true;
    const remindAgain = reminder && ((): void => this.reminders.sendAgain(reminder));
    const ended = new EndedMessage(owner, message, outcome, kept, remindAgain);
    if (isCall) message.delayReason = 'its worker has handled it, but the changed state is not saved yet';
    else owner.reply(message, error, undefined);
    return durable.handlerEnded(ended, owner.hosted.hasFaultyFields);
  }

  /** The handler of a message has thrown. */
  handlerThrew(message: Message): void {
    this.ownReminders?.failed(message);
  }

  /** Saves what has changed outside of a message handler. If a handler runs, that happens when it ends. */
  saveChanges(): void {
    const { durable, owner } = this;
    if (!durable || owner.runsHandler || !owner.hasStarted || owner.isEnded) return;
    try {
      durable.capture(true);
    } catch (error) {
      owner.lateFailure('save', error);
    }
  }

  /** The activation ends. Returns the waiting messages that the next one has to get. */
  end(waiting: Message[]): Message[] {
    return this.ownReminders?.end(waiting) ?? waiting;
  }

  /** A copy of an answer that has to wait, because the worker may change its object meanwhile. */
  private copyOf(answer: Body | undefined, caller: string): Body | undefined {
    if (!answer || 'bytes' in answer) return answer;
    const { codec, maxPayloadBytes, services } = this.owner.hosted.parts;
    const rules = { root: 'answer', instances: 'flatten', maxBytes: maxPayloadBytes } as const;
    if (caller === services.node) return { value: codec.copy(answer.value, rules) };
    return { bytes: codec.encode(answer.value, rules, true) };
  }
}
