// The fields that may have a rule, or lead to one, become getters until the message is encoded, and hidden ones become
// non-enumerable. That happens in place, because copies would break private fields, arrow functions, and `===`.
import { env } from 'node:process';
import { isProxy } from 'node:util/types';
import { attempt } from '../../errors/attempt.js';
import { type FieldRule, mayHaveRule, type RulesOf } from './class-rules.js';
import { type Fields, hasFields, isCollection, isOrmKey } from './replace-objects.js';

/** `descriptor` is the original, and `getter` what has replaced it. */
export type Field = { key: string; descriptor: PropertyDescriptor; rule: FieldRule; getter: unknown };

/** Learns what a call of `toJSON()` does. */
export interface FieldReader {
  /** Returns what the method gets in place of the field's value. */
  read(object: Fields, field: Field, value: unknown): unknown;
  assigned(object: Fields, field: Field, value: unknown): void;
  /** Called when class-transformer has masked or renamed a field. */
  transformed(object: Fields, name: string, value: unknown, isRenamed: boolean): void;
}

/** `keys` is set if some are hidden. */
type Watched = { fields: Field[]; keys: string[] | false; rulesOf: RulesOf };

/** The calls of `toJSON()` that are on the stack. */
export const readers: FieldReader[] = [];
/** The true keys of the objects that were locked while watched, through a saved reference to `Object.freeze`. */
export const lockedKeys = new WeakMap<object, string[]>();
const watched = new Map<Fields, Watched>();
let resumeFreezing: (() => unknown) | undefined;

const isHidden = ({ rule }: Field) => rule === 'hidden';

/** Replaces an object's fields with getters. If the object doesn't allow that, returns the fields. */
export function watch(object: Fields, rulesOf: RulesOf): Field[] | undefined {
  if (watched.has(object)) return undefined;
  const fields = fieldsOf(object, rulesOf);
  if (Symbol.iterator in object || isProxy(object) || object === env) return fields;
  if (fields.some(({ descriptor }) => !descriptor.configurable)) return fields;
  resumeFreezing ??= suspendFreezing();
  watched.set(object, { fields, keys: fields.some(isHidden) && Object.keys(object), rulesOf });
  for (const field of fields) field.getter = defineGetter(object, field);
  return undefined;
}

export const isWatched = (object: Fields) => watched.has(object);

export const originalFieldsOf = (object: Fields, rulesOf: RulesOf) =>
  watched.get(object)?.fields ?? fieldsOf(object, rulesOf);

/** Undoes an assignment. */
export function resetField(object: Fields, field: Field): void {
  if (field.getter) field.getter = defineGetter(object, field);
  else Object.defineProperty(object, field.key, field.descriptor);
}

/**
 * Gives all objects their fields back, unless a `toJSON()` is still running. A method that redacts an entity in place
 * must not destroy its data. In objects that contain one, only removals are undone, because other writes may be intended.
 */
export function restoreFields(onLocked: (entity: object) => void): void {
  if (readers.length > 0 || !resumeFreezing) return;
  resumeFreezing();
  resumeFreezing = undefined;
  const searched = new Map<unknown, boolean>();
  const locked: object[] = [];
  for (const [object, { fields, keys, rulesOf }] of watched) {
    for (const { key, descriptor, getter } of fields) {
      const now = Object.getOwnPropertyDescriptor(object, key);
      if (!getter && now?.enumerable && Object.is(now.value, descriptor.value)) continue;
      const isRemoved = (now?.get ?? now?.value ?? null) === null;
      const mustUndo = keys || (isRemoved && attempt(() => leadsToHidden(object, rulesOf, searched)));
      if (mustUndo || (getter && now?.get === getter)) Reflect.defineProperty(object, key, descriptor);
    }
    if (!keys || !Object.isSealed(object)) continue;
    lockedKeys.set(object, keys);
    locked.push(object);
  }
  watched.clear();
  locked.forEach(onLocked);
}

function fieldsOf(object: Fields, rulesOf: RulesOf): Field[] {
  const { ruleOf } = rulesOf(object);
  const fields: Field[] = [];
  for (const key of Object.getOwnPropertyNames(object)) {
    const descriptor = Object.getOwnPropertyDescriptor(object, key) ?? {};
    const rule = ruleOf(key);
    if (rule || (descriptor.enumerable && !isOrmKey(key)))
      fields.push({ key, descriptor, rule, getter: undefined });
  }
  return fields;
}

/** Calls no getters, which could load a relation. `searched` has the results of the message's earlier searches. */
function leadsToHidden(start: Fields, rulesOf: RulesOf, searched: Map<unknown, boolean>): boolean {
  const parents = new Map<Fields, Fields | undefined>([[start, undefined]]);
  for (const one of parents.keys()) {
    if (searched.get(one) === false) continue;
    const fields = searched.has(one) || isCollection(one) ? [] : originalFieldsOf(one, rulesOf);
    if (searched.has(one) || fields.some(isHidden)) {
      for (let at: Fields | undefined = one; at; at = parents.get(at)) searched.set(at, true);
      return true;
    }
    for (const item of isCollection(one) ? one : fields.map(({ descriptor }) => descriptor.value))
      if (hasFields(item) && !parents.has(item)) parents.set(item, one);
  }
  for (const one of parents.keys()) searched.set(one, false);
  return false;
}

function defineGetter(object: Fields, field: Field): unknown {
  const { key, descriptor, rule } = field;
  if (!descriptor.get && !hasFields(descriptor.value) && !mayHaveRule(key)) return undefined;
  const enumerable = Boolean(descriptor.enumerable) && rule !== 'hidden';
  function get(this: object): unknown {
    const value = descriptor.get ? descriptor.get.call(this) : descriptor.value;
    return readers.at(-1)?.read(object, field, value) ?? value;
  }
  function set(this: object, value: unknown): void {
    readers.at(-1)?.assigned(object, field, value);
    if (!Reflect.defineProperty(this, key, { ...descriptor, enumerable, value })) descriptor.value = value;
  }
  Object.defineProperty(object, key, { get, set: (descriptor.writable ? set : descriptor.set)!, enumerable });
  return get;
}

/** Spares watched objects, whose hidden fields would stay unlisted for good. Returns the function that undoes this. */
function suspendFreezing(): () => unknown {
  const { freeze, seal, isFrozen } = Object;
  const spared = new Set();
  const spare = (lock: typeof seal) => (one: {}) => (watched.has(one) && spared.add(one) ? one : lock(one));
  const seemsFrozen = (one: unknown) => spared.has(one) || isFrozen(one);
  Object.assign(Object, { freeze: spare(freeze), seal: spare(seal), isFrozen: seemsFrozen });
  return () => Object.assign(Object, { freeze, seal, isFrozen });
}
