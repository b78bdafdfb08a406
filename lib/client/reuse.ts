// Keeps the identity of the objects that a live query's new result has in common with its last one. The page may have
// changed the last result in any way, so an object is reused only if it's equal right now.
import { encode, MAX_REPLY_DEPTH } from './codec.js';

type Fields = Record<string, unknown>;

/** Returns `fresh`, with each unchanged part replaced by its equal from `old`. Never changes `old`. */
export function reuse(old: unknown, fresh: unknown): unknown {
  if (!areAlike(old, fresh)) return fresh;
  if (areEqual(old, fresh)) return old;
  if (Array.isArray(fresh)) reuseItems(old as unknown[], fresh);
  else if (fresh instanceof Map)
    for (const [key, value] of fresh) fresh.set(key, reuse((old as typeof fresh).get(key), value));
  else if (isPlain(fresh))
    for (const key of Object.keys(fresh)) fresh[key] = reuse((old as Fields)[key], fresh[key]);
  return fresh;
}

/** Finds moved items by their content. A changed item is compared with the old one after its predecessor. */
function reuseItems(old: unknown[], fresh: unknown[]): void {
  const used = new Set<number>();
  const changed: Array<[to: number, from: number]> = [];
  let places: Map<unknown, number> | undefined;
  let from = -1;
  const take = (to: number, at = -1): boolean => {
    if (used.has(at) || !areEqual(old[at], fresh[to])) return false;
    used.add((from = at));
    fresh[to] = old[at];
    return true;
  };
  fresh.forEach((item, to) => {
    if (take(to, ++from) || typeof item !== 'object') return;
    places ??= new Map(Array.from(old, (known, at) => [textOf(known), at]));
    if (!take(to, places.get(textOf(item)))) changed.push([to, from]);
  });
  for (const [to, at] of changed) {
    if (!used.has(at)) fresh[to] = reuse(old[at], fresh[to]);
    used.add(at);
  }
}

/** A frozen object isn't reused, because the page may want to sort the next result before it freezes that one. */
function areAlike(old: unknown, fresh: unknown): fresh is Fields {
  return (
    Object.isExtensible(old) &&
    Object.isExtensible(fresh) &&
    Object.getPrototypeOf(old) === Object.getPrototypeOf(fresh)
  );
}

function isPlain(value: object): boolean {
  return Object.getPrototypeOf(value) === Object.prototype;
}

function areEqual(old: unknown, fresh: unknown): boolean {
  if (!areAlike(old, fresh)) return Object.is(old, fresh);
  if (Array.isArray(fresh)) {
    const items = old as unknown[];
    return items.length === fresh.length && fresh.every((item, at) => areEqual(items[at], item));
  }
  if (isPlain(fresh)) {
    const [oldKeys, keys] = [Object.keys(old as Fields), Object.keys(fresh)];
    return (
      oldKeys.length === keys.length &&
      keys.every((key, at) => key === oldKeys[at] && areEqual((old as Fields)[key], fresh[key]))
    );
  }
  if (fresh instanceof Map || fresh instanceof Set) return areEqual([...(old as Set<unknown>)], [...fresh]);
  return fresh instanceof Date ? Object.is(Number(old), Number(fresh)) : textOf(old) === textOf(fresh);
}

function textOf(value: unknown): string | undefined {
  try {
    return encode(value, MAX_REPLY_DEPTH);
  } catch {
    // The page has added a cycle or a function.
    return undefined;
  }
}
