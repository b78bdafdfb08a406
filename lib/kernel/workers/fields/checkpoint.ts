// The point to which a running handler is rolled back: its start, or its last `save()`. A reminder is rolled back if
// it fails or is interrupted, a call with an idempotency key if it's aborted, and a handler with `rollsBack` if it throws.
//
// Nothing tells a handler's changes from those that a timer or listener has made in the meantime, so a rollback undoes
// both. It therefore rejects the `save()` calls that were waiting for the handler, and logs what it has undone.
import { NodeUnavailableError } from '../../../common/errors/index.js';
import type { StateBytes } from '../../../common/payload/state-bytes.js';
import { type CallScope, scopeStorage } from '../handlers/call-scope.js';
import type { FieldSerializer, Snapshot } from './field-serializer.js';
import type { StateField } from '../api/worker-definition.interface.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { ChangeSet } from '../collections/change-set.js';
import type { SendCast } from '../revisions/held-cast.js';

/** The state that a `Checkpoint` rolls back. Implemented by `WorkerState`. */
export interface RevertibleState {
  readonly serializer: FieldSerializer;
  readonly ownReminders: { readonly hasChanges: boolean } | undefined;
  /** Rolls the reminders back to the checkpoint. Returns the patterns of those that weren't the handler's changes. */
  rollBackReminders(): string[];
  /** See `TurnState.discardChanges`. */
  discardChanges(reason: unknown): void;
  /** Keeps the code that is still running in a rolled-back scope from acting. */
  revoke(scope: CallScope, cause: string): void;
}

interface Undone {
  readonly fields: readonly StateField[];
  /** See `RevertibleState.rollBackReminders`. */
  readonly reminders: readonly string[];
}

export class Checkpoint {
  isRolledBack = false;
  /** Set if the rollback has changed the state. */
  declare private undoneBecause: string | undefined;
  private readonly entryChanges: ChangeSet | undefined;
  /** Rejects the `save()` calls from outside the handler. */
  private waitingSaves: Array<(error: Error) => void> | undefined;

  /**
   * @param fields the state fields, as a snapshot or as a revision. `undefined` if they can't be serialized.
   * @param hasSaved true if the handler has called `save()`
   */
  constructor(
    private readonly owner: OwningActivation,
    private readonly state: RevertibleState,
    readonly scope: CallScope,
    readonly fields: Snapshot | StateBytes | undefined,
    readonly hasSaved: boolean,
  ) {
    this.entryChanges = state.serializer.collections?.openCheckpoint();
  }

  /** True if the calling code is part of the handler. */
  get isInHandler(): boolean {
    return scopeStorage.getStore() === this.scope;
  }

  /** Returns a function that sends a cast or publish, unless the handler has sent it and is then rolled back. */
  revocable(send: SendCast): SendCast {
    return this.isInHandler ? (refusal) => (this.isRolledBack ? undefined : send(refusal)) : send;
  }

  /** Like `revocable`, for a timer or listener. Its message is reported as dropped if it may announce an undone change. */
  unlessUndone(send: SendCast): SendCast {
    if (this.isInHandler || this.isRolledBack) return send;
    return (refusal) => send(this.undoneBecause ? this.unsaved(this.undoneBecause).message : refusal);
  }

  /** Calls `reject` if a rollback may have undone the changes of a waiting `save()`. */
  addWaitingSave(reject: (error: Error) => void): void {
    (this.waitingSaves ??= []).push(reject);
  }

  /**
   * Undoes the state changes, reminders, and unsent casts since this point, unless the worker is ending.
   *
   * @param cause a clause for the log, such as `the reminder "renew" failed`
   * @param hasAwaited false if the handler was synchronous, so that no other code has run
   */
  rollBack(cause: string, hasAwaited: boolean): void {
    const undone = this.undo(cause);
    if (!undone) return;
    this.owner.readers?.stateReplaced();
    if (hasAwaited) this.report(cause, undone);
  }

  /** Like `rollBack`, for a handler's error. Most of those change nothing, and must not disturb subscribers or the log. */
  rollBackQuietly(cause: string): void {
    const { readers } = this.owner;
    const isVisible = this.state.ownReminders?.hasChanges || readers?.topics.hasWaitingEvents;
    const undone = this.undo(cause);
    if (!undone) return;
    if (isVisible || undone.fields.length > 0) readers?.stateReplaced();
    if (this.waitingSaves || undone.reminders.length > 0) this.report(cause, undone);
  }

  /** Returns `undefined` if the worker is ending, or has to restart. */
  private undo(cause: string): Undone | undefined {
    const { owner, state } = this;
    if (owner.isEnding) return undefined;
    this.isRolledBack = true;
    state.revoke(this.scope, cause);
    const reminders = state.rollBackReminders();
    try {
      const fields = this.fields === undefined ? [] : this.restore(this.fields);
      if (fields.length + reminders.length > 0) this.undoneBecause = cause;
      return { reminders, fields };
    } catch (error) {
      owner.readers?.stateReplaced();
      for (const reject of this.waitingSaves ?? []) reject(this.unsaved(cause));
      // An earlier handler's pending capture would save this one's changes too.
      state.discardChanges(this.unsaved(cause));
      // `unpack` threw, so only a restart can discard the handler's changes.
      return void owner.context.fail(error as Error);
    }
  }

  private report(cause: string, { fields, reminders }: Undone): void {
    const { owner, waitingSaves = [] } = this;
    if (fields.length + reminders.length === 0) return;
    for (const reject of waitingSaves) reject(this.unsaved(cause));
    logRollback(owner, cause, fields, reminders, waitingSaves.length > 0);
  }

  private restore(fields: Snapshot | StateBytes): StateField[] {
    const { entryChanges, state } = this;
    const collections = (entryChanges && state.serializer.collections?.undo(entryChanges)) ?? [];
    return [...state.serializer.restoreSnapshot(fields, entryChanges?.frozen), ...collections];
  }

  private unsaved(cause: string): NodeUnavailableError {
    const { name, hosted } = this.owner;
    const reason = `the state of "${name}" was not saved: it was rolled back, because ${cause}`;
    return new NodeUnavailableError(hosted.parts.services.node, reason);
  }
}

/**
 * Warns that a rollback has undone changes from outside its handler, or may have.
 *
 * @param reminders the patterns of the reminders that were set or canceled outside the handler
 */
export function logRollback(
  { name, hosted }: OwningActivation,
  cause: string,
  fields: readonly StateField[],
  reminders: readonly string[],
  hasRejectedSave: boolean,
): void {
  const { type } = hosted.definition;
  const { logger, runtime, rollbackWarnings } = hosted.parts;
  const isCertain = hasRejectedSave || reminders.length > 0;
  if (!rollbackWarnings.allows(isCertain ? `${type}\n${name}` : type, runtime.now())) return;
  const undone = [
    ...fields.map(({ key }) => `the field ${String(key)}`),
    ...reminders.map((pattern) => `the reminder "${pattern}"`),
  ];
  const loss = isCertain
    ? `This undid changes from outside that handler${hasRejectedSave ? ', whose save() was rejected' : ''}`
    : 'If a timer or listener changed them during that handler, its changes are undone too';
  logger.warn(
    `${type} "${name}" rolled back ${undone.join(', ')}, because ${cause}. ${loss}. To keep the results of background work, send them to the worker as a message`,
  );
}
