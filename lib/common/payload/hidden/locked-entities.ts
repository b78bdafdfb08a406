// A `toJSON()` that calls a saved reference to `Object.freeze` locks an entity while its hidden fields are
// non-enumerable. That can't be undone, so messages and saves take the entity's keys from here.
import { attempt, copyWith, type Fields, replaceObjects } from './replace-objects.js';

const lockedKeys = new WeakMap<object, string[]>();
let hasLockedAny = false;

export function noteLocked(entity: object, keys: string[]): void {
  lockedKeys.set(entity, keys);
  hasLockedAny = true;
}

/** Returns a locked entity's original keys, or `undefined` for any other object. */
export const lockedKeysOf = (object: object) => lockedKeys.get(object);

/** Calls `pack` with copies of the locked entities in a value, so that spreading them includes their hidden fields. */
export function packWhole<T>(pack: (value: T) => unknown, value: T): unknown {
  if (!hasLockedAny) return pack(value);
  const known = new Map<unknown, unknown>();
  const unlock = (object: Fields, inside: () => object): object => {
    const fields = lockedKeys.get(object)?.map((key): [string, unknown] => [key, object[key]]);
    if (!fields) return inside();
    const copy = copyWith(object, fields);
    // Related entities that point back must find the copy.
    known.set(object, copy);
    for (const [key, item] of fields) Reflect.set(copy, key, replaceObjects(item, unlock, known));
    return copy;
  };
  const whole = attempt(() => replaceObjects(value, unlock, known) as T) ?? value;
  if (Object.is(whole, value)) return pack(value);
  try {
    return pack(whole);
  } catch {
    // A copy has no private fields. If `pack` failed for another reason, it throws again.
    return pack(value);
  }
}
