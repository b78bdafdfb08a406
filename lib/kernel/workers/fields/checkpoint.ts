// The point to which a running handler is rolled back: its start, or its last `save()`. A reminder is rolled back if
// it fails or is interrupted, and a call with an idempotency key if it's aborted.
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
import type { SendCast } from '../state/held-cast.js';

/** The state that a `Checkpoint` rolls back. Implemented by `ActivationFields`. */
export interface RevertibleState {
  readonly serializer: FieldSerializer;
  /** Rolls the reminders back to the checkpoint. Returns the patterns of those that weren't the handler's changes. */
  rollBackReminders(): string[];
}

export class Checkpoint {
  isRolledBack = false;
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
    const { owner, state, waitingSaves = [] } = this;
    if (owner.isEnding) return undefined;
    this.isRolledBack = true;
    const reminders = state.rollBackReminders();
    owner.readers?.stateReplaced();
    let restored: readonly StateField[] = [];
    try {
      if (this.fields !== undefined) restored = this.restore(this.fields);
    } catch (error) {
      for (const reject of waitingSaves) reject(this.unsaved(cause));
      // `unpack` threw, so only a restart can discard the handler's changes.
      return owner.context.fail(error as Error);
    }
    if (!hasAwaited || restored.length + reminders.length === 0) return undefined;
    for (const reject of waitingSaves) reject(this.unsaved(cause));
    return logRollback(owner, cause, restored, reminders, waitingSaves.length > 0);
  }

  private restore(fields: Snapshot | StateBytes): StateField[] {
    const { entryChanges, state } = this;
    const collections = (entryChanges && state.serializer.collections?.undo(entryChanges)) ?? [];
    return [...state.serializer.restoreSnapshot(fields), ...collections];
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
