// Undoes a failed message's changes to the plain state fields in the same instance, so that its timers, connections, and
// task steps continue. Afterward, the instance must behave like one that has restarted from that state. If that isn't
// certain, it does restart.
import { attempt as ifPossible } from '../../../common/errors/attempt.js';
import { ImageRevert } from '../../../common/payload/revert-to-image.js';
import { StateImage } from '../../../common/payload/state-images.js';
import { ImageWalk, type Slots } from '../../../common/payload/value-image.js';
import { discardIfPromise } from '../../../common/runtime/thenables.js';
import type { StateField } from '../api/worker-definition.interface.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { FieldSerializer } from './field-serializer.js';
import type { Snapshot } from './state-encoder.js';
import { unmarkedChangeSince, type UnmarkedFields, unmarkedFieldsOf } from './unmarked-fields.js';

/** What an instance was like before a message, besides its snapshot. */
export interface InstanceBefore {
  /** Not set if the class has `onWorkerUndo`. */
  readonly unmarked: UnmarkedFields | undefined;
  /** The image of each plain field, which references its objects. Set only if other code may reference them too. */
  readonly images: readonly Slots[] | undefined;
  readonly timerCount: number;
  readonly pendingTimers: number;
}

/** Returns `undefined` if nothing but the state fields can refer to the state's objects, and there's nothing to compare. */
export function instanceBefore(
  { hosted, current, readers }: OwningActivation,
  serializer: FieldSerializer,
  snapshot: Snapshot,
): InstanceBefore | undefined {
  const { start, onCreate, end, stay, undo } = hosted.definition;
  const unmarked = undo ? undefined : unmarkedFieldsOf(hosted, current);
  const { timerCount = 0, timers } = current;
  const pendingTimers = timers?.size ?? 0;
  const mayBeReferenced =
    (start ?? onCreate ?? end ?? stay ?? undo) ||
    pendingTimers > 0 ||
    // A listener or a subscriber may have one of the objects, and so may a read-only stream.
    (current.context?.hasSignal ?? false) ||
    readers?.isReading ||
    unmarked?.mayReferToState ||
    unmarked?.opaque !== undefined;
  if (!mayBeReferenced && !unmarked) return undefined;
  return {
    unmarked,
    images: mayBeReferenced ? imagesOf(hosted, serializer, snapshot) : undefined,
    timerCount,
    pendingTimers,
  };
}

/** Returns no images if a field is too large for one. Its change then leads to the restart. */
function imagesOf(
  { parts }: OwningActivation['hosted'],
  serializer: FieldSerializer,
  snapshot: Snapshot,
): Slots[] {
  const imageOf = (field: StateField): Slots => {
    const value: unknown = Reflect.get(serializer.instance, field.key);
    if (field.pack || typeof value !== 'object' || value === null) return [value];
    const known = snapshot instanceof StateImage ? serializer.slotsOf(field) : undefined;
    return known ?? new ImageWalk(parts.codec, []).run(value).slots;
  };
  return ifPossible(() => serializer.ownFields.map(imageOf)) ?? [];
}

/**
 * Returns a clause for the log if the worker has to restart. Call it after everything else has been undone.
 *
 * @param hasChangedEntries true if the message has changed a collection, which freezes the objects that it's given
 */
export function undoInPlace(
  owner: OwningActivation,
  serializer: FieldSerializer,
  snapshot: Snapshot,
  before: InstanceBefore | undefined,
  hasChangedEntries: boolean,
): string | undefined {
  const { hosted, current } = owner;
  const { undo } = hosted.definition;
  const { unmarked, images, timerCount = 0, pendingTimers = 0 } = before ?? {};
  if (current.hasOtherTimersThan(timerCount, pendingTimers)) return 'it set or canceled a timer';
  if (unmarked?.opaque !== undefined) return unmarked.changeUntil(unmarked);
  try {
    // Copies are safer if nothing else has the objects, because a branch of the handler may still have one.
    const reverted = images ? revert(serializer, images) : void serializer.restore(snapshot);
    if (reverted?.hasMetFrozen && hasChangedEntries)
      return 'it may have put an object of a plain field into a collection, which has frozen it';
    if (reverted?.hasReordered && owner.readers?.isReading)
      return 'it deleted from a Map or a Set, over which a @ReadOnly() stream may be iterating';
    if (serializer.differsFrom(snapshot))
      return "it changed bytes or a field with pack, which can't be undone in place";
    // An unmarked field may hold objects of the state, so it's compared only now.
    if (!undo) return unmarkedChangeSince(unmarked, hosted, current);
    const result = owner.runHook('onWorkerUndo', () => undo(current.object!));
    return discardIfPromise(result)
      ? 'onWorkerUndo() returned a promise, but must be synchronous'
      : undefined;
  } catch (error) {
    hosted.parts.handlerFailed(
      hosted.definition.type,
      owner.name,
      undo ? 'onWorkerUndo()' : 'unpack()',
      error,
    );
    return 'undoing it threw an error';
  }
}

/** For a message that has changed no value. Returns true if it had replaced objects by equal ones, which this takes back. */
export function hasReplacedObjects(serializer: FieldSerializer, before: InstanceBefore | undefined): boolean {
  return before?.images !== undefined && revert(serializer, before.images).hasChanged;
}

function revert({ instance, ownFields }: FieldSerializer, images: readonly Slots[]): ImageRevert {
  const reverting = new ImageRevert();
  for (const [at, slots] of images.entries()) reverting.run(instance, ownFields[at]!.key, slots);
  return reverting;
}
