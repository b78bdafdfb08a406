import { isArrayBuffer, isDate, isMap, isSet } from 'node:util/types';

export type Fields = Readonly<Record<string, unknown>>;
export type Collection = unknown[] | Set<unknown> | Map<unknown, unknown>;
type Replace = (value: Fields, replaceItsValues: () => object) => unknown;

/** False for primitives, dates, and binary data. */
export const hasFields = (one: unknown): one is Fields =>
  typeof one === 'object' && one !== null && !ArrayBuffer.isView(one) && !isDate(one) && !isArrayBuffer(one);

export const hasToJson = (one: {}): one is { toJSON(): unknown } => typeof Object(one).toJSON === 'function';

export const isCollection = (one: object): one is Collection =>
  Array.isArray(one) || isSet(one) || isMap(one);

/** True for a key that leads to an ORM's internals, such as a Mongoose document's connection. */
export const isOrmKey = (key: string) => key.startsWith('$');

/** Returns a shallow copy with the same class and these changes, or the object itself if there are none. */
export function copyWith(object: object, changes: Array<[string, unknown]>, enumerable = true): object {
  if (changes.length === 0) return object;
  const fields = Object.getOwnPropertyDescriptors(object);
  for (const [key, value] of changes) fields[key] = { value, enumerable, writable: true, configurable: true };
  return Object.create(Object.getPrototypeOf(object), fields);
}

/** Maps the items of an array, a Set, or a Map, and copies it only if one changes. Returns `undefined` for other objects. */
export function mapItems(value: object, map: (item: unknown, at: number) => unknown): object | undefined {
  if (!isCollection(value)) return undefined;
  const before: unknown[] = [...value];
  const after = before.map(map);
  if (after.every((item, at) => Object.is(item, before[at]))) return value;
  return isMap(value) ? new Map(after as Array<[unknown, unknown]>) : isSet(value) ? new Set(after) : after;
}

/** Replaces objects inside a value without changing the original. Only containers are copied. `known` ends cycles. */
export function replaceObjects(value: unknown, replace: Replace, known?: Map<unknown, unknown>): unknown {
  if (!hasFields(value)) return value;
  const visit = (item: unknown): unknown => replaceObjects(item, replace, known);
  const changeOf = ([key, item]: [string, unknown]): Array<[string, unknown]> =>
    isOrmKey(key) || Object.is(visit(item), item) ? [] : [[key, visit(item)]];
  const inside = () => mapItems(value, visit) ?? copyWith(value, Object.entries(value).flatMap(changeOf));
  if (!(known ??= new Map()).has(value)) known.set(value, value).set(value, replace(value, inside));
  return known.get(value);
}
