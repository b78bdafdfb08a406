// Detects the changes to a class that would otherwise lose saved data without any error.
import { type CollectionKind, isInternalKey } from '../../../common/entries/index.js';
import { describeValue } from '../../../common/errors/describe-value.js';
import { placeOf, type StateField } from '../api/worker-definition.interface.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { StateValues } from './state-field.js';
import { UnreadableStateError } from './unreadable-state.error.js';
import { isPlainObject } from '../../../common/collections/type-guards.js';

type Instance = Readonly<Record<PropertyKey, unknown>>;

/**
 * Checks that a plain field can take the `Map` or array of a saved collection. Code that expects another object would
 * set properties on it, and those are never saved.
 *
 * @throws UnreadableStateError
 */
export function assertTakesCollection(
  type: string,
  instance: object,
  field: StateField,
  kind: CollectionKind,
): void {
  const initial = (instance as Instance)[field.key];
  if (field.unpack || initial === undefined || initial === null) return;
  if (kind === 'map' ? initial instanceof Map : Array.isArray(initial)) return;
  throw new UnreadableStateError(
    `${placeOf(type, field)} is ${describeValue(initial)}, but was saved as a ${kind === 'map' ? 'SwarmMap' : 'SwarmList'}. Change a field's type with a migration`,
  );
}

/**
 * Warns, once per class, if a field seems to have been renamed, or to have become a `Map`. Call it before the fields
 * are restored.
 *
 * @param saved the saved values, without the class's collections
 * @param newCollections the collections that have no saved value
 */
export function warnAboutMismatches(
  { name, hosted }: OwningActivation,
  instance: object,
  plainFields: readonly StateField[],
  saved: StateValues,
  newCollections: readonly StateField[],
): void {
  const { type } = hosted.definition;
  const { warnOnce } = hosted.parts;
  const unsaved = [...newCollections];
  for (const field of plainFields) {
    if (field.isHidden) continue;
    if (!Object.hasOwn(saved, field.name)) unsaved.push(field);
    // Some forms of a state don't say whether this was a collection, and a field may hold any type.
    else if (
      saved[field.name] instanceof Map &&
      !field.unpack &&
      isPlainObject((instance as Instance)[field.key])
    )
      warnOnce(
        `${placeOf(type, field)} was a Map`,
        `${placeOf(type, field)} starts as a plain object, but "${name}" has saved a Map in it, whose properties are never saved. Change a field's type with a migration`,
      );
  }
  if (unsaved.length === 0) return;
  const unknown = Object.keys(saved).filter(
    (key) => !isInternalKey(key) && !plainFields.some((field) => field.name === key),
  );
  if (unknown.length === 0) return;
  const ifRenamed = unsaved.every(({ isOutput }) => isOutput)
    ? 'If you renamed an output, restore its name to keep its items'
    : `If you renamed a field, keep its saved name with @SwarmState({ name: '${unknown[0]}' })`;
  warnOnce(
    `${type} was renamed`,
    `"${name}" has saved ${unknown.map((key) => `"${key}"`).join(' and ')}, which ${type} doesn't declare, and nothing for ${unsaved.map((field) => placeOf(type, field)).join(' and ')}. ` +
      `${ifRenamed}. If you removed it, list it in removedFields`,
  );
}
