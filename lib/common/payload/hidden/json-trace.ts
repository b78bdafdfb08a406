// A `toJSON()` can copy the fields of any object that it reaches. A trace records which ones it reads.
import type { ClassRules, RulesOf } from './class-rules.js';
import { FieldSources, mapAt, Rank } from './field-sources.js';
import { copyWith, type Fields, hasFields, isCollection, replaceObjects } from './replace-objects.js';
import { StoredCopies } from './stored-copies.js';
import { type Field, type FieldReader, readers, watch } from './watched-fields.js';

/** The objects that a `toJSON()` has built. If it returns one again, it has cached it, and reads none of its sources. */
const built = new WeakMap<object, Pick<JsonTrace, 'root' | 'declared'>>();

export class JsonTrace implements FieldReader {
  /** Each object that was reached, and what the method got in its place. */
  readonly reached = new Map<unknown, unknown>();
  /** What class-transformer has masked, by key. Maps each result and its object to that object, or to `{}` if renamed. */
  readonly converted = new Map<string, Map<unknown, Fields>>();
  /** The rules that fields declare for the objects that were read from them. */
  readonly declared = new Map<object, ClassRules>();
  readonly sources: FieldSources;
  readonly stored: StoredCopies = new StoredCopies(this);
  /** True once a getter has returned an object, which may be a copy of others. */
  private hasComputed = false;
  private copies: Map<unknown, { original: Fields; isUnchanged?: boolean }> | undefined;
  private mayCopy = true;

  constructor(
    readonly root: Fields,
    readonly rulesOf: RulesOf,
  ) {
    this.sources = new FieldSources(this);
  }

  /** Calls `toJSON()` so that it can read hidden fields, but doesn't find them by listing keys. */
  run(value: { toJSON(): unknown }): unknown {
    readers.push(this);
    try {
      const json = (this.reach(value) as typeof value).toJSON();
      const isSelf = json === value || json === this.reached.get(value);
      const isNew = this.stored.isNew(json);
      if (
        !isSelf &&
        !(isNew && Object.hasOwn(json!, 'toJSON') && (json as Fields)['toJSON'] === value.toJSON)
      )
        return json;
      // The result must not be converted by the same method again.
      const { toJSON: _, ...fields } = json as Fields;
      return fields;
    } catch (error) {
      // A frozen object's copy has no private fields. Retrying a stack overflow at each level would never end.
      if (error instanceof RangeError || [...this.reached].every(([object, copy]) => object === copy))
        throw error;
      this.reached.clear();
      this.mayCopy = false;
      return this.run(value);
    } finally {
      readers.pop();
    }
  }

  read(object: Fields, field: Field, value: unknown): unknown {
    if (!this.sources.has(object, field.key)) this.record(object, field, value);
    return this.reach(value);
  }

  assigned(object: Fields, field: Field, value: unknown): void {
    this.stored.noteField(object, field, value);
  }

  transformed(object: Fields, name: string, value: unknown, isRenamed: boolean): void {
    for (const one of [value, object]) mapAt(this.converted, name).set(one, isRenamed ? {} : object);
    if (!isRenamed) this.sources.noteConverted(object, name);
  }

  /** True if a field of the result is the application's data, which the method has neither built nor overwritten. */
  isData(form: Fields, key: string): boolean {
    if (this.hasComputed || !this.reached.has(form) || Object.getOwnPropertyDescriptor(form, key)?.writable)
      return false;
    // What the field holds is data too.
    this.reach(form[key]);
    return true;
  }

  noteBuilt(object: object): void {
    if (!this.reached.has(object) && !this.typesIn(object))
      built.set(object, { root: this.root, declared: this.declared });
  }

  /** If this entity's `toJSON()` built the object, returns the `@Type()` rules that it found in that call. */
  typesIn(object: object): ReadonlyMap<object, ClassRules> | undefined {
    const call = built.get(object);
    return call?.root === this.root ? call.declared : undefined;
  }

  /** Returns the original of a copy that the method hasn't changed, and any other value as it is. */
  originalOf<T>(value: T): T {
    const copy = this.copies?.get(value);
    if (!copy) return value;
    if (copy.isUnchanged === undefined) {
      const [now, before] = [valuesOf(value as Fields), valuesOf(copy.original)];
      copy.isUnchanged =
        now.length === before.length &&
        now.every(
          (one, at) => typeof before[at] === 'function' || Object.is(this.originalOf(one), before[at]),
        );
    }
    return copy.isUnchanged ? (copy.original as T) : value;
  }

  /** Starts watching a value, and returns what the method gets in its place. */
  private reach(value: unknown): unknown {
    return replaceObjects(value, this.enter, this.reached);
  }

  private readonly enter = (original: Fields, inside: () => object): object => {
    const form = this.watchOrCopy(original, inside);
    if (form !== original) (this.copies ??= new Map()).set(form, { original });
    return form;
  };

  private watchOrCopy(object: Fields, inside: () => object): object {
    const { getters, ruleOf } = this.rulesOf(object);
    for (const key of getters) this.sources.add(object, key, Rank.getter);
    if (isCollection(object)) this.stored.noteItems(object);
    if (Array.isArray(object)) return inside();
    const unwatched = watch(object, this.rulesOf);
    if (!unwatched) return object;
    // Its reads can't be seen, so assume all of them.
    for (const field of unwatched)
      this.record(object, field, field.descriptor.enumerable && object[field.key]);
    for (const field of unwatched) if (field.descriptor.writable) this.stored.noteField(object, field);
    const form = inside();
    const hidden = Object.entries(form).filter(([key]) => ruleOf(key) === 'hidden');
    return this.mayCopy ? copyWith(form, hidden, false) : object;
  }

  private record(object: Fields, field: Field, value: unknown): void {
    const { key, descriptor } = field;
    const declared = this.declared.get(object);
    const rule = field.rule ?? declared?.ruleOf(key);
    const rank = descriptor.get ? Rank.getter : rule === 'hidden' ? Rank.lowest : Rank.masked;
    this.sources.add(object, key, rule ? rank : Rank.public);
    if (!hasFields(value)) return;
    this.hasComputed ||= descriptor.get !== undefined;
    replaceObjects(value, (one, inside) => {
      const type = this.rulesOf(object).typeOf(key, object, one) ?? declared?.typeOf(key, object, one);
      if (type) this.declared.set(one, type);
      return type && Symbol.iterator in one ? inside() : one;
    });
  }
}

/** A getter stands for its value, because calling it could load a relation. */
function valuesOf(object: Fields): unknown[] {
  return isCollection(object)
    ? [...object.entries()].flat()
    : Object.values(Object.getOwnPropertyDescriptors(object)).map(({ get, value }) => get ?? value);
}
