import { types } from 'node:util';

/** Returns a shallow copy with the same class, and these changes to its properties. */
export function copyWith(value: object, changes: PropertyDescriptorMap): object {
  return Object.create(Object.getPrototypeOf(value) as object | null, {
    ...Object.getOwnPropertyDescriptors(value),
    ...changes,
  }) as object;
}

/**
 * Replaces objects inside a value without changing the original. Only their containers are copied, and those keep their
 * classes.
 *
 * @param replace returns an object's replacement. `inside` returns the object with its own values replaced.
 */
export function replaceObjects(
  root: unknown,
  replace: (value: object, inside: () => object) => unknown,
): unknown {
  const known = new Map<object, unknown>();
  const visit = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || types.isDate(value))
      return value;
    // The first entry ends a cycle.
    if (!known.has(value))
      known.set(value, value).set(
        value,
        replace(value, () => inside(value)),
      );
    return known.get(value);
  };
  const inside = (value: object): object => {
    if (Array.isArray(value) || types.isSet(value) || types.isMap(value)) {
      const before: unknown[] = [...value];
      const after = before.map(visit);
      if (after.every((item, at) => Object.is(item, before[at]))) return value;
      if (types.isMap(value)) return new Map(after as Array<[unknown, unknown]>);
      return types.isSet(value) ? new Set(after) : after;
    }
    // Keys with "$" lead to an ORM's internals, such as a Mongoose document's connection.
    const changed = Object.entries(value).filter(
      ([key, item]) => !key.startsWith('$') && !Object.is(visit(item), item),
    );
    if (changed.length === 0) return value;
    return copyWith(
      value,
      Object.getOwnPropertyDescriptors(Object.fromEntries(changed.map(([key, item]) => [key, visit(item)]))),
    );
  };
  return visit(root);
}
