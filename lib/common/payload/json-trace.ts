// A `toJSON()` can copy the fields of any object that it reaches. To learn which, the fields that may have a rule, or lead
// to one, become getters until the message is encoded. Copies would break private fields, arrow functions, and `===`.
import { env } from 'node:process';
import { isDeepStrictEqual, types } from 'node:util';
import { copyWith, type Fields, hasFields, replaceObjects } from './replace-objects.js';

/** What a class's decorators say about its fields. */
export interface ClassRules {
  /** The keys of the class's prototypes that have a rule. */
  readonly getters: readonly string[];
  /** Returns `'hidden'`, or a function that masks the field. */
  ruleOf(key: string): 'hidden' | ((object: Fields) => unknown) | undefined;
  /** Returns the rules that a field declares for its value or item, even if that is a plain object. */
  typeOf(key: string, object: Fields, item: Fields): ClassRules | undefined;
}

/** The keys that have a decorator in any class. `undefined` stands for a whole class, and so for any key. */
export const decorated = new Set<string | undefined>();
export const mayHaveRule = (key: string) => decorated.has(key) || decorated.has(undefined);
/** The calls of `toJSON()` that are on the stack. */
export const running: JsonTrace[] = [];
/** The objects whose fields are getters for now, with the functions that restore them. */
const watched = new Map<object, Array<() => unknown>>();
/** The true keys of the objects that were locked while watched, through a saved reference to `Object.freeze`. */
export const lockedKeys = new WeakMap<object, string[]>();

/** Gives all objects their fields back, unless a `toJSON()` is still running. */
export function restoreFields(): void {
  if (running.length > 0) return;
  for (const restores of watched.values()) for (const restore of restores) restore();
  watched.clear();
}

/** Spares watched objects, whose hidden fields would stay unlisted for good. Returns the function that undoes this. */
function suspendFreezing(spared = new Set(), { freeze, seal, isFrozen } = Object): () => unknown {
  const spare = (lock: typeof seal) => (one: {}) => (watched.has(one) && spared.add(one) ? one : lock(one));
  const seemsFrozen = (one: unknown) => spared.has(one) || isFrozen(one);
  Object.assign(Object, { freeze: spare(freeze), seal: spare(seal), isFrozen: seemsFrozen });
  return () => Object.assign(Object, { freeze, seal, isFrozen });
}

/** Objects with their extra votes. A public field wins a tie (0.5), but may be backing a getter with a rule (99). */
type Ranked = Map<Fields, number>;
export const mapAt = <K, A, B>(m: Map<K, Map<A, B>>, key: K) => m.get(key) ?? m.set(key, new Map()).get(key)!;

export class JsonTrace {
  /** Each object that was reached, and what the method got in its place. */
  readonly reached = new Map<unknown, unknown>();
  /** What class-transformer has masked, by key. Maps each result and its object to that object, or to `{}` if renamed. */
  readonly converted = new Map<string, Map<unknown, Fields>>();
  /** The rules that fields declare for the objects that were read from them. */
  readonly declared = new Map<object, ClassRules>();
  private readonly reads = new Map<string, Ranked>();
  private readonly indexes = new Map<Ranked, Map<string, Map<unknown, Ranked>>>();
  private readonly reach = (value: unknown) => replaceObjects(value, this.watch.bind(this), this.reached);
  private mayCopy = true;

  constructor(private readonly rulesOf: (object: object) => ClassRules) {}

  /** Calls `toJSON()` so that it can read hidden fields, but doesn't find them by listing keys. */
  run(value: { toJSON(): unknown }): unknown {
    if (!watched.has(Object)) watched.set(Object, [suspendFreezing()]);
    running.push(this);
    try {
      const json = (this.reach(value) as typeof value).toJSON();
      return json === this.reached.get(value) ? { ...(json as object) } : json;
    } catch (error) {
      // A frozen object's copy has no private fields.
      if ([...this.reached].every(([object, copy]) => object === copy)) throw error;
      this.reached.clear();
      this.mayCopy = false;
      return this.run(value);
    } finally {
      running.pop();
    }
  }

  /** Returns the object from which the method has read this field. Among equal values, `siblings` vote, unless they're masked. */
  sourceOf(form: Fields, field: string, siblings: string[], origin: Fields): Fields | undefined {
    const idOf = (one: unknown) => this.reached.get(one) ?? (typeof one === 'number' ? String(one) : one);
    const alike = (objects: Ranked, key: string, known = mapAt(this.indexes, objects)) => {
      if (!known.has(key) && known.size < 100)
        for (const [at, rank] of [...objects].toReversed().toSorted(([, a], [, b]) => b - a))
          try {
            mapAt(mapAt(known, key), rank > 1 || Object.hasOwn(at, key) ? idOf(at[key]) : {}).set(at, rank);
          } catch {
            if (key === field) objects.delete(at); // The method can't have copied a getter that throws.
          }
      return known.get(key)?.get(idOf(form[key]));
    };
    const [read, [root]] = [this.reads.get(field), this.reached.keys()];
    if (!read || (read.size === 1 && read.has(origin))) return undefined;
    const all = alike(read, field) ?? (field in origin || typeof form[field] !== 'object' ? undefined : read);
    if (!all?.size || (all.has(origin) && (origin === root || this.converted.size > 0))) return undefined;
    const votes = all.size > 1 ? siblings.map((key) => alike(all, key) ?? all) : [];
    const common = siblings.reduce((left, key) => (left.size > 1 && alike(left, key)) || left, all);
    const home = !all.has(origin) && all.get(root as Fields) === 0.5 ? (root as Fields) : origin;
    const score = (o: Fields) => votes.filter((of) => of.has(o)).length + (all.has(home) ? 0 : all.get(o)!);
    const firsts = [all, common, ...votes].map((of) => (of.has(home) ? home : of.keys().next().value!));
    const top = [...new Set(firsts)].reduce((a, b) => (score(b) > score(a) ? b : a));
    return all !== read || (!Object.hasOwn(top, field) && isCopy(form[field], top[field])) ? top : undefined;
  }

  private record(object: Fields, key: string, isGetter: boolean, item?: unknown): void {
    if (this.reads.get(key)?.has(object)) return;
    const [own, declared] = [this.rulesOf(object), this.declared.get(object)];
    mapAt(this.reads, key).set(object, own.ruleOf(key) || declared?.ruleOf(key) ? (isGetter ? 99 : 0) : 0.5);
    replaceObjects(item, (one, inside) => {
      const type = own.typeOf(key, object, one) ?? declared?.typeOf(key, object, one);
      if (type) this.declared.set(one, type);
      return type && Symbol.iterator in one ? inside() : one;
    });
  }

  private watch(object: Fields, inside: () => object): object {
    const { getters, ruleOf } = this.rulesOf(object);
    for (const key of getters) mapAt(this.reads, key).set(object, 99);
    if (Array.isArray(object)) return inside();
    if (watched.has(object)) return object;
    const fields = Object.getOwnPropertyNames(object)
      .map((key) => ({ key, field: Object.getOwnPropertyDescriptor(object, key) ?? {}, rule: ruleOf(key) }))
      .filter(({ key, field, rule }) => (field.enumerable && key[0] !== '$') || rule);
    const isOpaque = Symbol.iterator in object || types.isProxy(object) || object === env;
    if (isOpaque || fields.some(({ field }) => !field.configurable)) {
      // Its reads can't be seen, so assume all of them.
      for (const { key, field: f } of fields) this.record(object, key, !!f.get, f.enumerable && object[key]);
      const [form, isHidden] = [inside(), ([key]: [string, unknown]) => ruleOf(key) === 'hidden'];
      return this.mayCopy ? copyWith(form, Object.entries(form).filter(isHidden), false) : object;
    }
    const keys = fields.some(({ rule }) => rule === 'hidden') && Object.keys(object);
    const restores = fields.map(({ key, field, rule }) => {
      const restore = () => Reflect.defineProperty(object, key, field);
      if (!field.get && !hasFields(field.value) && !mayHaveRule(key)) return () => keys && restore();
      const enumerable = Boolean(field.enumerable) && rule !== 'hidden';
      function get(this: object): unknown {
        const item = field.get ? field.get.call(this) : field.value;
        running.at(-1)?.record(object, key, 'get' in field, item);
        return running.at(-1)?.reach(item) ?? item;
      }
      function set(this: object, value: unknown): void {
        if (!Reflect.defineProperty(this, key, { ...field, enumerable, value })) field.value = value;
      }
      Object.defineProperty(object, key, { get, set: (field.writable ? set : field.set)!, enumerable });
      // A method that redacts an entity in place must not destroy its data.
      if (keys) return () => restore() || (Object.isSealed(object) && lockedKeys.set(object, keys));
      return () => Object.getOwnPropertyDescriptor(object, key)?.get === get && restore();
    });
    return watched.set(object, restores) && object;
  }
}

/** True if a value has only been cloned or turned into text. Any other change may be a redaction, which a mask could undo. */
export function isCopy(item: unknown, original: unknown): boolean {
  if (Array.isArray(item) && Array.isArray(original))
    return item.length === original.length && item.every((one, at) => isCopy(one, original[at]));
  const textOf = (value: object) => (hasToJson(value) ? value.toJSON() : value.toString?.());
  return isDeepStrictEqual(item, original) || isDeepStrictEqual(item, textOf(Object(original)));
}

export const hasToJson = (one: {}): one is { toJSON(): unknown } => typeof Object(one).toJSON === 'function';
