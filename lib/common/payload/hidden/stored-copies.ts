// A `toJSON()` can store an entity's copy in the application's own data, as in `this.user = this.user.toJSON()`. That data
// then needs the entity's rules too. If the copy has replaced the entity, no later message could mask it, so that's undone.
import { isMap } from 'node:util/types';
import { attempt } from '../../errors/attempt.js';
import { mayHaveRule, type RulesOf } from './class-rules.js';
import { hadRules } from './field-sources.js';
import type { Collection, Fields } from './replace-objects.js';
import { hasFields, hasToJson, isCollection, isOrmKey } from './replace-objects.js';
import { type Field, isWatched, originalFieldsOf, resetField } from './watched-fields.js';

/** The members of `JsonTrace` that finding its writes needs. */
interface Trace {
  readonly rulesOf: RulesOf;
  readonly reached: ReadonlyMap<unknown, unknown>;
  /** Returns `undefined` unless the method has built the object for a result. */
  typesIn(object: object): unknown;
}

export class StoredCopies {
  /** The fields that were assigned, and those whose assignments can't be detected. */
  private readonly fields: Array<[Fields, Field]> = [];
  private readonly collections: Array<[Collection, items: unknown[]]> = [];
  private changed: Map<unknown, boolean> | undefined;

  constructor(private readonly trace: Trace) {}

  noteField(object: Fields, field: Field, newValue?: unknown): void {
    this.fields.push([object, field]);
    if (this.isNew(newValue)) (this.changed ??= new Map()).set(newValue, true);
  }

  noteItems(collection: Collection): void {
    this.collections.push([collection, itemsOf(collection)]);
  }

  /** True for an object that the method hasn't read from a field. */
  isNew(value: unknown): boolean {
    return hasFields(value) && !this.trace.reached.has(value);
  }

  /** True if the method has assigned or added a field that may have a rule, or lead to one. */
  hasWritten(object: Fields, key: string): boolean {
    const now = !this.isNew(object) && !isOrmKey(key) && Object.getOwnPropertyDescriptor(object, key);
    if (!now || !now.enumerable || !now.writable) return false;
    // Otherwise, it would be a getter, or its value would have been reached with the object.
    return isWatched(object) ? hasFields(now.value) || mayHaveRule(key) : this.isNew(now.value);
  }

  /** True if the method has built a value, or stored anything in it that may be an entity's copy. */
  hasChanged(value: unknown): boolean {
    // An object with its own `toJSON()` can be far larger than its result.
    if (!hasFields(value) || hasToJson(value)) return false;
    const changed = (this.changed ??= new Map());
    if (changed.get(value) || this.trace.typesIn(value) || hadRules(value)) return true;
    if (changed.has(value) || this.isNew(value)) return false;
    changed.set(value, false);
    const values = this.valuesIn(value);
    const hasNew = isCollection(value)
      ? values.some((one) => this.isNew(one))
      : Object.keys(value).some((key) => this.hasWritten(value, key));
    return changed.set(value, hasNew || values.some((one) => this.hasChanged(one))).get(value);
  }

  /** Call it once the result is converted. Other changes remain, because undoing them could send a queue's items twice. */
  restoreEntities(): void {
    for (const [collection, items] of this.collections) {
      const now = itemsOf(collection);
      if (now.some((one) => this.isNew(one)) && this.isConverted(items, now)) refill(collection, items);
    }
    for (const [object, field] of this.fields) {
      const now: unknown = Object.getOwnPropertyDescriptor(object, field.key)?.value;
      if (this.isNew(now) && this.isConverted([field.descriptor.value], [now]))
        attempt(() => resetField(object, field));
    }
  }

  /** True if an entity is gone, and the result has a copy that is complete or needed a rule. Any other may be a redaction. */
  private isConverted(before: unknown[], now: unknown[]): boolean {
    const left = this.objectsIn(now);
    const gone = [...this.objectsIn(before)].find((one) => !left.has(one) && this.isEntity(one));
    if (!gone) return false;
    const keys = Object.keys(this.trace.reached.get(gone) ?? gone);
    const copies = [...left].filter((one) => this.isNew(one) && !isCollection(one) && !this.isEntity(one));
    return copies.some((one) => hadRules(one) || keys.every((key) => key in one));
  }

  /** Returns the objects that the method has read or built, down to the first entities. */
  private objectsIn(values: unknown[]): Set<Fields> {
    const isKnown = (one: unknown): one is Fields =>
      hasFields(one) && (!this.isNew(one) || Boolean(this.trace.typesIn(one)));
    const found = new Set(values.filter(isKnown));
    for (const one of found)
      if (!this.isEntity(one)) for (const value of this.valuesIn(one).filter(isKnown)) found.add(value);
    return found;
  }

  private isEntity(object: Fields): boolean {
    const { rulesOf } = this.trace;
    return rulesOf(object).getters.length > 0 || originalFieldsOf(object, rulesOf).some(({ rule }) => rule);
  }

  private valuesIn(object: Fields): unknown[] {
    if (isCollection(object)) return itemsOf(object);
    return originalFieldsOf(object, this.trace.rulesOf).map(({ descriptor }) => descriptor.value);
  }
}

/** A Map's keys and values alternate. */
const itemsOf = (one: Collection): unknown[] => (isMap(one) ? [...one].flat() : [...one]);

function refill(one: Collection, items: unknown[]): void {
  if (Array.isArray(one)) return void attempt(() => Object.assign(one, items, { length: items.length }));
  one.clear();
  if ('add' in one) for (const item of items) one.add(item);
  else for (let at = 0; at < items.length; at += 2) one.set(items[at], items[at + 1]);
}
