// Finds the getters that a step's result loses, because class instances are saved as plain objects. Without this, code
// that reads such a getter would compile, and silently get `undefined`. A result that can't be saved at all is lost whole.
import { types } from 'node:util';
import { isObject } from '../../../common/collections/type-guards.js';

/** The maximum number of objects that are inspected in one result. */
const MAX_OBJECTS = 200;
const MAX_GETTERS = 40;

/** The getters of an instance that its copy doesn't have. */
export interface LostGetters {
  /** The name of the instance's class. */
  readonly type: string;
  readonly names: readonly string[];
  /** Set if the whole value is lost. It says why that can't be saved. */
  readonly reason?: string;
}

const gettersByPrototype = new WeakMap<object, readonly string[]>();

/** Returns the getters that the value itself has lost, if any. */
export function lostGettersOf(value: unknown, copy: unknown): LostGetters | undefined {
  if (!isPlain(copy) || !isObject(value)) return undefined;
  const { type, names: all } = classOf(value);
  const names = all.filter((name) => !Object.hasOwn(copy, name));
  return names.length > 0 ? { type, names } : undefined;
}

/** Describes a result that can't be saved. With its `names`, 0.8.0 also notices a read of it after a rollback. */
export function wholeLossOf(value: object, reason: string): LostGetters {
  const { type, names } = classOf(value);
  const keys = new Set([...Object.keys(value), ...names].filter((name) => name !== 'then'));
  return { type, names: [...keys].slice(0, MAX_GETTERS), reason };
}

/** Returns a stand-in for a lost result, which calls `use` if it's used for anything but being awaited. */
export function lostResult(use: (what: string) => undefined): object {
  const read = (_: object, key: PropertyKey): undefined => use(`"${String(key)}"`);
  return new Proxy(
    {},
    {
      get: (target, key) => (key === 'then' ? undefined : read(target, key)),
      has: (target, key) => read(target, key) ?? false,
      getOwnPropertyDescriptor: read,
      ownKeys: () => use('the keys') ?? [],
      getPrototypeOf: () => use('the class') ?? null,
    },
  );
}

function classOf(value: object): LostGetters {
  const prototype = Object.getPrototypeOf(value) as { readonly constructor?: { name?: unknown } } | null;
  return {
    type: String(prototype?.constructor?.name || 'its class'),
    names: prototype ? gettersOf(prototype) : [],
  };
}

/** Like `lostGettersOf`, for the outermost instance at any depth. */
export function firstLossIn(value: unknown, copy: unknown): LostGetters | undefined {
  const pairs: Array<readonly [unknown, unknown]> = [[value, copy]];
  for (const [one, itsCopy] of pairs) {
    const lost = lostGettersOf(one, itsCopy);
    if (lost) return lost;
    if (!isObject(one) || !(isPlain(itsCopy) || Array.isArray(itsCopy))) continue;
    for (const [key, item] of Object.entries(itsCopy)) {
      if (pairs.length >= MAX_OBJECTS) break;
      if (isObject(item)) pairs.push([Object.getOwnPropertyDescriptor(one, key)?.value, item]);
    }
  }
  return undefined;
}

/** Makes each read of a lost getter call `read`. The properties aren't enumerable, so copying doesn't count. */
export function guardLostGetters(copy: object, { names }: LostGetters, read: (name: string) => void): void {
  for (const name of names)
    Object.defineProperty(copy, name, {
      configurable: true,
      get: () => read(name),
      set(value: unknown) {
        Object.defineProperty(copy, name, { value, writable: true, enumerable: true, configurable: true });
      },
    });
}

function gettersOf(prototype: object): readonly string[] {
  let names = gettersByPrototype.get(prototype);
  if (names) return names;
  const found = new Set<string>();
  // The last prototype is `Object.prototype`, possibly that of another realm.
  for (let at = prototype; Object.getPrototypeOf(at); at = Object.getPrototypeOf(at) as object)
    for (const [name, descriptor] of Object.entries(Object.getOwnPropertyDescriptors(at)))
      // Every `await` reads `then`.
      if (descriptor.get && name !== 'then') found.add(name);
  names = [...found].slice(0, MAX_GETTERS);
  gettersByPrototype.set(prototype, names);
  return names;
}

function isPlain(value: unknown): value is object {
  if (!isObject(value) || types.isProxy(value)) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}
