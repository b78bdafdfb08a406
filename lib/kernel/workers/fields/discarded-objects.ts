// A rollback replaces each changed field with a copy. If an unmarked field, such as an index, still refers to the old
// objects, changes through it would be acknowledged but never saved. This file finds such a field.
import { types } from 'node:util';
import type { StateField } from '../api/worker-definition.interface.js';
import { isPlain } from './shared-objects.js';

export interface ReplacedValue {
  readonly field: StateField;
  readonly discarded: unknown;
  readonly current: unknown;
}

/** Returns the key of an unmarked field whose plain data refers to an object that is no longer part of the state. */
export function fieldWithDiscardedObject(
  instance: object,
  fields: readonly StateField[],
  replaced: readonly ReplacedValue[],
): string | symbol | undefined {
  let isDiscarded: ((object: object) => boolean) | undefined;
  const hasPack = replaced.some(({ field }) => field.pack);
  // Indexing a large state takes several times as long as its rollback, and most unmarked objects are services.
  const matches = (object: object): boolean =>
    (hasPack || isPlainData(object)) && (isDiscarded ??= discardedIn(replaced))(object);
  return unmarkedFieldWith(instance, fields, matches);
}

/** True if an unmarked field has a promise, whose value can't be searched. */
export function holdsPromise(instance: object, fields: readonly StateField[]): boolean {
  return unmarkedFieldWith(instance, fields, types.isPromise) !== undefined;
}

function unmarkedFieldWith(
  instance: object,
  fields: readonly StateField[],
  matches: (object: object) => boolean,
): string | symbol | undefined {
  return Reflect.ownKeys(instance).find((key) => {
    const { value, enumerable } = Object.getOwnPropertyDescriptor(instance, key)!;
    return enumerable && !fields.some((field) => field.key === key) && objectsIn([value]).some(matches);
  });
}

function discardedIn(replaced: readonly ReplacedValue[]): (object: object) => boolean {
  const discarded = new Set(replaced.flatMap((one) => stateObjectsIn(one.field, one.discarded)));
  const current = new Set(replaced.flatMap((one) => stateObjectsIn(one.field, one.current)));
  let removed: Set<string> | undefined;
  return (object) => {
    if (current.has(object)) return false;
    if (discarded.has(object)) return true;
    // The discarded value doesn't lead to what the handler has removed from it. Only its restored twin reveals that.
    const signature = signatureOf(object);
    if (signature === '') return false;
    if (!removed) {
      removed = new Set([...current].map(signatureOf));
      for (const kept of discarded) removed.delete(signatureOf(kept));
    }
    return removed.has(signature);
  };
}

/** Without `pack`, a state's only class instances are binary data and values that are customary to share, such as refs. */
function stateObjectsIn({ pack }: StateField, value: unknown): object[] {
  const objects = objectsIn([value]);
  if (!pack) return objects.filter(isPlainData);
  const instances = objects.filter((object) => !isPlainData(object));
  return objects.concat(objectsIn(instances.flatMap((object) => dataOf(object).map(([, child]) => child))));
}

/** Returns the mutable objects in some values. It runs no getters, and doesn't look into class instances, such as services. */
function objectsIn(values: readonly unknown[]): object[] {
  const found = new Set<object>();
  const add = (value: unknown): void => {
    if (typeof value === 'object' && value !== null && !types.isProxy(value)) found.add(value);
  };
  values.forEach(add);
  for (const object of found) {
    if (types.isMap(object)) for (const entry of object) entry.forEach(add);
    else if (types.isSet(object) || Array.isArray(object)) object.forEach(add);
    else if (isPlain(object)) for (const [, child] of dataOf(object)) add(child);
  }
  return [...found].filter((object) => !isPlain(object) || !Object.isFrozen(object));
}

/** Describes a plain object or an array by its keys and primitive values. It's empty for all other objects. */
function signatureOf(object: object): string {
  const data = isPlain(object) ? dataOf(object) : [];
  if (data.every(([, value]) => Object(value) === value)) return '';
  return data.map(([key, value]) => `${key}:${Object(value) === value ? '' : String(value)}`).join();
}

function isPlainData(object: object): boolean {
  return isPlain(object) || types.isMap(object) || types.isSet(object) || ArrayBuffer.isView(object);
}

function dataOf(object: object): Array<readonly [string, unknown]> {
  return Object.keys(object).map((key) => [key, Object.getOwnPropertyDescriptor(object, key)!.value]);
}
