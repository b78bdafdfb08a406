// A `toJSON()` can copy the fields of any object that it reaches. To learn which, those fields become getters until the
// message is encoded. Copies or proxies would break private fields, arrow functions, and `===`.
import { env } from 'node:process';
import { types } from 'node:util';
import { copyWith, type Fields, replaceObjects } from './replace-objects.js';

/** What a class's decorators say about its fields. */
export interface ClassRules {
  /** The keys of the class's prototypes that have a rule. */
  readonly getters: readonly string[];
  /** Returns `'hidden'`, or a function that masks the field. */
  ruleOf(key: string): 'hidden' | ((object: Fields) => unknown) | undefined;
  /** Returns the rules that a field declares for its value or item, even if that is a plain object. */
  typeOf(key: string, object: Fields, item: Fields): ClassRules | undefined;
}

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

export class JsonTrace {
  /** Each object that was reached, and what the method got in its place. */
  readonly reached = new Map<unknown, unknown>();
  /** What class-transformer has already masked or renamed, by key: the results, and their objects. */
  readonly converted = new Map<string, Set<unknown>>();
  /** The rules that fields declare for the objects that were read from them. */
  readonly declared = new Map<object, ClassRules>();
  private readonly reads = new Map<string, Map<Fields, number>>();
  private readonly sources = new Map<string, Map<unknown, Fields>>();
  private readonly reach = (value: unknown) => replaceObjects(value, this.watch.bind(this), this.reached);
  private mayCopy = true;

  constructor(private readonly rulesOf: (object: object) => ClassRules) {}

  /** Calls `toJSON()` so that it can read hidden fields, but doesn't find them by listing keys. */
  run(value: { toJSON(): unknown }): unknown {
    if (!watched.has(Object)) watched.set(Object, [suspendFreezing()]);
    running.push(this);
    try {
      const subject = this.reach(value) as typeof value;
      const json = subject.toJSON();
      return json === subject ? { ...subject } : json;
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

  /** Returns the object from which the method has read this field. A number may have become text. */
  sourceOf(key: string, item: unknown): Fields | undefined {
    const idOf = (one: unknown) => this.reached.get(one) ?? (typeof one === 'number' ? String(one) : one);
    const ranked = () => [...(this.reads.get(key) ?? [])].toSorted(([, a], [, b]) => a - b);
    if (!this.sources.has(key)) this.sources.set(key, new Map(ranked().map(([at]) => [idOf(at[key]), at])));
    return this.sources.get(key)?.get(idOf(item));
  }

  /** A value that another object shows under the same key is no secret, unless that object may be backing a getter. */
  private record(object: Fields, key: string, isGetter: boolean, item?: unknown): void {
    if (this.reads.get(key)?.has(object)) return;
    const [own, declared] = [this.rulesOf(object), this.declared.get(object)];
    const rank = (own.ruleOf(key) ?? declared?.ruleOf(key)) ? (isGetter ? 2 : 0) : 1;
    this.reads.set(key, (this.reads.get(key) ?? new Map()).set(object, rank));
    replaceObjects(item, (one, inside) => {
      const type = own.typeOf(key, object, one) ?? declared?.typeOf(key, object, one);
      if (type) this.declared.set(one, type);
      return type && Symbol.iterator in one ? inside() : one;
    });
  }

  private watch(object: Fields, inside: () => object): object {
    const { getters, ruleOf } = this.rulesOf(object);
    for (const key of getters) this.record(object, key, true);
    if (Array.isArray(object)) return inside();
    if (watched.has(object)) return object;
    const fields = Object.getOwnPropertyNames(object)
      .map((key) => ({ key, field: Object.getOwnPropertyDescriptor(object, key) ?? {}, rule: ruleOf(key) }))
      .filter(({ key, field, rule }) => (field.enumerable && key[0] !== '$') || rule);
    const isOpaque = Symbol.iterator in object || types.isProxy(object) || object === env;
    if (isOpaque || fields.some(({ field }) => !field.configurable)) {
      // Its reads can't be seen, so assume all of them.
      for (const { key, field } of fields) this.record(object, key, 'get' in field, field.value);
      const [form, isHidden] = [inside(), ([key]: [string, unknown]) => ruleOf(key) === 'hidden'];
      return this.mayCopy ? copyWith(form, Object.entries(form).filter(isHidden), false) : object;
    }
    const keys = fields.some(({ rule }) => rule === 'hidden') && Object.keys(object);
    const restores = fields.map(({ key, field, rule }) => {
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
      const restore = () => Reflect.defineProperty(object, key, field);
      // A method that redacts an entity in place must not destroy its data.
      if (keys) return () => restore() || (Object.isSealed(object) && lockedKeys.set(object, keys));
      return () => Object.getOwnPropertyDescriptor(object, key)?.get === get && restore();
    });
    watched.set(object, restores);
    return object;
  }
}
