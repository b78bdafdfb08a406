// Serializes the state fields of one instance and restores them: all together for a revision, or one by one to
// roll back a handler.
import { areSameBytes, bytesOf, type StateBytes } from '../../../common/payload/state-bytes.js';
import { asStateObject, REMINDERS, type SavedReminder } from '../../../stores/index.js';
import { encodeFields, setFields, type StateValues, unpackedFields } from './state-field.js';
import { placeOf, type StateField } from '../api/worker-definition.interface.js';
import { fieldsSharingObject } from './shared-objects.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import {
  COLLECTIONS,
  type CollectionsSummary,
  isInternalKey,
  JOURNALS,
  PROJECTION,
  summaryOf,
  VERSION,
} from '../../../common/entries/index.js';
import { PayloadTooLargeError } from '../../../common/errors/index.js';
import { messageOf } from '../../../common/errors/thrown.js';
import { warnAboutMismatches } from './field-mismatches.js';
import { UnreadableStateError } from './unreadable-state.error.js';
import { HEADROOM_BYTES, START_HEADROOM_BYTES } from '../collections/headroom.js';
import { type JournalChanges, WorkerCollections } from '../collections/worker-collections.js';
import { fieldWithDiscardedObject, type ReplacedValue } from './discarded-objects.js';

/** A revision without its records and entries. */
export interface DecodedState {
  readonly values: StateValues;
  readonly reminders: readonly SavedReminder[] | undefined;
  /** The value of `JOURNALS` in a plain state. */
  readonly journals: unknown;
}

/** The rules for values that come from a revision, and have therefore passed the checks. */
const DECODED = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;

/** The serialized value of each state field. */
export type Snapshot = ReadonlyMap<StateField, StateBytes>;

export class FieldSerializer {
  /**
   * Saved fields that this version of the class doesn't declare. They're preserved in case the worker later
   * runs on a version that declares them.
   */
  private unknownFields: StateValues | undefined;
  /** The fields that are collections. They're loaded, saved, and rolled back separately. */
  declare collections: WorkerCollections | undefined;
  /** The fields whose initial value is `undefined`. While they have that value, they're left out of the saved state. */
  declare private readonly optionalFields: readonly StateField[] | undefined;
  /** See `discardFields`. */
  declare private isDiscarded: true | undefined;

  constructor(
    private readonly owner: OwningActivation,
    /** The object that holds the fields' values. See `guardStateFields`. */
    public instance: object,
    collections?: WorkerCollections,
  ) {
    if (collections) this.collections = collections;
    const optional = this.stateFields.filter((field) => this.isUnset(field));
    if (optional.length > 0) this.optionalFields = optional;
  }

  /**
   * Like `setFields`, but for an earlier activation's state, which another version of the class may have saved.
   *
   * @param newCollections the collections that have no saved value
   * @throws UnreadableStateError if an `unpack` function fails
   */
  adoptFields(values: StateValues, newCollections: readonly StateField[]): void {
    warnAboutMismatches(this.owner, this.instance, this.stateFields, values, newCollections);
    try {
      this.setFields(values);
    } catch (error) {
      throw new UnreadableStateError(messageOf(error), 0, { cause: (error as Error).cause });
    }
  }

  decode(bytes: Uint8Array): DecodedState {
    const { definition, parts } = this.owner.hosted;
    const head = asStateObject(parts.codec.decode(bytes));
    const { [REMINDERS]: reminders, [COLLECTIONS]: _, [VERSION]: __, [JOURNALS]: journals, ...values } = head;
    if (!this.collections && summaryOf(head))
      throw new TypeError(
        `its saved state has collections, but no entries. If its row has format 1, set that to 2`,
      );
    for (const name of definition.removedFields ?? [])
      for (const key of [name, PROJECTION + name]) Reflect.deleteProperty(values, key);
    return { values, journals, reminders: reminders as readonly SavedReminder[] | undefined };
  }

  setFields(values: StateValues): void {
    const { type } = this.owner.hosted.definition;
    // A rollback must also undo the first assignment to a field that the revision has left out.
    for (const field of this.optionalFields ?? [])
      if (!this.isUnset(field)) Reflect.set(this.instance, field.key, undefined);
    this.unknownFields = this.owner.runMethod(() => setFields(type, this.instance, this.stateFields, values));
  }

  /** @throws UnserializableError, PayloadTooLargeError, or an error from a field's `pack` function */
  encodeFields(reminders: readonly SavedReminder[] | undefined, journals?: JournalChanges): StateBytes {
    const collections = this.collectionsFor(journals);
    collections?.assertUnmodified();
    const bytes = this.encode(
      this.savedFields,
      this.unknownFields,
      reminders,
      collections?.summary(journals),
      this.version,
      this.headroom,
    );
    this.assertFits(bytes, collections?.bytesAfter(journals) ?? 0);
    collections?.headEncoded(bytes, journals);
    if (this.owner.hosted.checksSharedObjects) this.warnAboutSharedObject();
    if (this.owner.hosted.packedStates !== undefined) this.checkPacks();
    return bytes;
  }

  /** A worker that has never saved has nothing to lose. */
  private get headroom(): number {
    return this.owner.durable?.revision ? HEADROOM_BYTES : 0;
  }

  private assertFits(head: StateBytes, entryBytes: number): void {
    const { owner } = this;
    const { definition, parts } = owner.hosted;
    const excess = head.length + entryBytes - parts.maxPayloadBytes;
    if (excess <= 0) return;
    if (excess <= Math.min(this.headroom, START_HEADROOM_BYTES) && !owner.hasStarted && !owner.isEnded)
      return;
    const journalBytes = entryBytes - (this.collections?.bytes ?? 0);
    if (excess <= this.headroom && !owner.fields!.isOverfilledBy(head, journalBytes)) return;
    throw new PayloadTooLargeError(
      `the state of ${definition.type}`,
      head.length + entryBytes,
      parts.maxPayloadBytes,
    );
  }

  /** Adds the changes that `encodeFields` was last called with to the entry log. */
  commitJournals(journals: JournalChanges): void {
    if (this.collections || journals.added.length > 0) this.ensureCollections().commitJournals(journals);
  }

  /** Gives a class without collections an entry log. Call it only for a revision that is being added. */
  ensureCollections(): WorkerCollections {
    return (this.collections ??= new WorkerCollections(this.owner, new Map()));
  }

  /** Returns the collections as they'll be in the next revision, which may be the first with a long journal or a client's key. */
  private collectionsFor(journals: JournalChanges | undefined): WorkerCollections | undefined {
    if (this.collections) return this.collections;
    const needsLog = journals?.added.length || this.owner.fields?.records?.hasClientKeys;
    return needsLog ? new WorkerCollections(this.owner, new Map()) : undefined;
  }

  /** Like `encodeFields`, but returns the plain form. */
  encodePlainForm(
    reminders: readonly SavedReminder[] | undefined,
    journals?: Map<string, unknown>,
  ): StateBytes {
    const { collections, unknownFields } = this;
    if (!collections && !journals?.size) return this.encodeFields(reminders);
    const values = {
      ...unknownFields,
      ...collections?.toPlain(),
      ...(journals?.size && { [JOURNALS]: journals }),
    };
    return this.encode(this.savedFields, values, reminders, undefined, this.version);
  }

  /** Leaves the application's data out of all later revisions. */
  discardFields(): void {
    this.isDiscarded = true;
    this.unknownFields &&= Object.fromEntries(
      Object.entries(this.unknownFields).filter(([name]) => isInternalKey(name)),
    );
    for (const [field, table] of this.collections?.tables ?? []) if (!field.isHidden) table.clear();
  }

  /** Packs each field twice, for a class's 1st, 16th, 256th, … state, because the first ones are often empty. */
  private checkPacks(): void {
    const { hosted } = this.owner;
    if (Math.log2(++hosted.packedStates!) % 4 !== 0) return;
    const varying = this.savedFields.find(
      (field) => field.pack && !this.hasValue(field, this.encode([field])),
    );
    if (!varying) return;
    hosted.packedStates = undefined;
    hosted.parts.logger.warn(
      `${placeOf(hosted.definition.type, varying)}: pack() returns different data for the same value, so every call is saved as a change, and a call that throws can use up its idempotency key. If it encrypts, keep the encrypted value in the field instead`,
    );
  }

  private warnAboutSharedObject(): void {
    const { hosted, name } = this.owner;
    const { type, fields = [] } = hosted.definition;
    const sharing = fieldsSharingObject(this.instance, fields);
    if (!sharing) return;
    hosted.checksSharedObjects = false;
    const places = sharing.map((field) => placeOf(type, field)).join(' and ');
    hosted.parts.logger.warn(
      `${places} refer to the same object in "${name}". After a move or a restart, each has its own copy: keep the object in one field, and its ID in the other`,
    );
  }

  private get version(): number {
    return this.owner.hosted.definition.version ?? 0;
  }

  private get stateFields(): readonly StateField[] {
    const fields = this.collections?.plainFields ?? this.owner.hosted.definition.fields ?? [];
    return this.isDiscarded ? fields.filter(({ isHidden }) => isHidden) : fields;
  }

  private get savedFields(): readonly StateField[] {
    const { optionalFields, stateFields } = this;
    if (!optionalFields) return stateFields;
    return stateFields.filter((field) => !this.isUnset(field) || !optionalFields.includes(field));
  }

  private isUnset({ key }: StateField): boolean {
    return (this.instance as Record<PropertyKey, unknown>)[key] === undefined;
  }

  /** Serializes each state field separately. Throws the same errors as `encodeFields`. */
  snapshot(): Snapshot {
    return new Map(this.stateFields.map((field) => [field, this.encode([field])]));
  }

  /**
   * Rolls the state fields back to a snapshot or a revision, and returns those that had changed. Unchanged fields are
   * left alone, because restoring a field replaces its value with a copy, which would break references to the original.
   *
   * @param frozen the objects that collections have frozen since then. A field whose whole value is one has changed too, and
   * nothing can write through a reference to it.
   * @throws any error from a field's `unpack` function
   */
  restoreSnapshot(earlier: Snapshot | StateBytes, frozen?: WeakSet<object>): StateField[] {
    const snapshot =
      typeof earlier === 'string' || earlier instanceof Uint8Array ? this.split(earlier) : earlier;
    const changed = [...snapshot].filter(
      ([field, bytes]) => !this.hasValue(field, bytes) || frozen?.has(this.valueOf(field) as object),
    );
    this.replaceValues(() => {
      for (const [field, bytes] of changed) Object.assign(this.instance, this.unpack(field, bytes));
    });
    return changed.map(([field]) => field);
  }

  /** Runs a rollback, and restarts the worker if its instance still uses the old values. */
  replaceValues(rollBack: () => void): void {
    const fields = this.stateFields.filter(({ isHidden }) => !isHidden);
    const before = fields.map((field) => this.valueOf(field));
    rollBack();
    this.checkReferences(
      fields
        .map((field, index) => ({ field, discarded: before[index], current: this.valueOf(field) }))
        .filter(({ discarded, current }) => discarded !== current)
        .filter(({ discarded, current }) => typeof discarded === 'object' || typeof current === 'object'),
    );
  }

  /** Returns a copy of a field's value, for code whose changes must not be saved. */
  detachedCopyOf(field: StateField): unknown {
    const current = this.valueOf(field);
    let discarded: unknown;
    try {
      discarded = this.unpack(field, this.encode([field]))[field.key];
    } catch {
      // The value can't be saved or restored either, which is reported when that's tried.
      return current;
    }
    // That code may fill a cache with the copy.
    void Promise.resolve().then(() => this.checkReferences([{ field, discarded, current }]));
    return discarded;
  }

  private checkReferences(replaced: readonly ReplacedValue[]): void {
    const { name, hosted, liveInstance, fields } = this.owner;
    if (!liveInstance || replaced.length === 0) return;
    const key = fieldWithDiscardedObject(liveInstance, hosted.definition.fields ?? [], replaced);
    if (key === undefined) return;
    fields?.replaceInstance(
      `${placeOf(hosted.definition.type, { key })} refers to objects that a rollback has removed from the state of "${name}", so changes to them wouldn't be saved. Make that field a getter, or keep IDs in it`,
    );
  }

  private valueOf({ key }: StateField): unknown {
    return (this.instance as Record<PropertyKey, unknown>)[key];
  }

  private unpack(field: StateField, bytes: StateBytes): Record<PropertyKey, unknown> {
    const { definition, parts } = this.owner.hosted;
    const values = parts.codec.decode(bytesOf(bytes)) as StateValues;
    return Object.fromEntries(this.owner.runMethod(() => unpackedFields(definition.type, [field], values)));
  }

  /** Returns a revision in which each reminder is replaced by the result of `change`. */
  mapReminders(revision: StateBytes, change: (reminder: SavedReminder) => SavedReminder): StateBytes {
    const { codec } = this.owner.hosted.parts;
    const values = asStateObject(codec.decode(bytesOf(revision)));
    const reminders = values[REMINDERS] as readonly SavedReminder[] | undefined;
    return reminders
      ? codec.encodeState({ ...values, [REMINDERS]: reminders.map(change) }, DECODED)
      : revision;
  }

  private split(revision: StateBytes): Snapshot {
    const { codec } = this.owner.hosted.parts;
    const values = asStateObject(codec.decode(bytesOf(revision)));
    return new Map(
      this.stateFields.map((field) => [
        field,
        codec.encodeState({ [field.name]: values[field.name] }, DECODED),
      ]),
    );
  }

  private hasValue(field: StateField, bytes: StateBytes): boolean {
    try {
      return areSameBytes(bytes, this.encode([field]));
    } catch {
      // It could be serialized before, so it has changed.
      return false;
    }
  }

  private encode(
    fields: readonly StateField[],
    unknown?: StateValues,
    reminders?: readonly SavedReminder[],
    summary?: CollectionsSummary,
    version = 0,
    headroom = 0,
  ): StateBytes {
    const { definition, parts } = this.owner.hosted;
    // A start may have left a single field above the limit.
    const excess = (this.owner.durable?.fields.length ?? 0) - parts.maxPayloadBytes;
    const encode = (): StateBytes =>
      encodeFields(
        definition.type,
        this.instance,
        fields,
        unknown,
        reminders,
        summary,
        version,
        parts.codec,
        parts.maxPayloadBytes,
        Math.max(headroom, excess),
      );
    // Entering a scope costs as much as serializing a small state, so only do it if a `pack` function will
    // run.
    return fields.some(({ pack }) => pack) ? this.owner.runMethod(encode) : encode();
  }
}
