// Each copy of a ref is another object, so `has()` and `delete()` wouldn't find one in a Set, or among a Map's keys. A
// state can't gain such a ref, but keeps those that it was saved with.
import type { RefFactory } from './payload.interface.js';

/** The refs that a decoded state had as the items of a Set, or as the keys of a Map. */
export const savedRefs = new WeakSet<object>();

/** True if a Set's item or a Map's key is a ref that wasn't saved there. */
export function isUnmatchableRef(key: unknown, refs: RefFactory): boolean {
  if (typeof key !== 'object' || key === null || Object.getPrototypeOf(key) === Object.prototype)
    return false;
  return refs.describe(key) !== undefined && !savedRefs.has(key);
}
