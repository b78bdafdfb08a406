// A string or a number doesn't show which object it came from, so each field in the result of a `toJSON()` is compared
// with the fields that the method has read. docs/internals/architecture.md lists the steps.
import { isDeepStrictEqual } from 'node:util';
import { attempt } from '../../errors/attempt.js';
import { mayHaveRule, type RulesOf } from './class-rules.js';
import { type Fields, hasToJson } from './replace-objects.js';
import { isWatched } from './watched-fields.js';

/** These limits keep the time linear for results with many keys. */
const MAX_VOTERS = 50;
const MAX_INDEXES = 100;

/** A field's extra votes. The fractions break ties. A decorated getter outvotes the object that backs it. */
export const Rank = { lowest: 0, public: 0.25, masked: 0.5, inPlace: 0.75, getter: MAX_VOTERS + 1 } as const;
type Ranked = Map<Fields, number>;

/** The members of `JsonTrace` that finding a source needs. */
interface Trace {
  readonly root: Fields;
  readonly rulesOf: RulesOf;
  readonly reached: ReadonlyMap<unknown, unknown>;
  readonly converted: ReadonlyMap<string, ReadonlyMap<unknown, unknown>>;
  isData(form: Fields, key: string): boolean;
}

/** An object in the result, its keys, and the object at the same path in the entity. */
export type Place = { form: Fields; keys: string[]; origin: Fields };

/** How the fields of earlier results were hidden or masked, because a method that has cached its result reads nothing. */
const shown = new WeakMap<
  object,
  Map<string, { root: Fields; source: Fields; item: unknown; show(): unknown }>
>();

/** True if one of the object's fields has been hidden or masked in a result. */
export const hadRules = (form: object) => shown.has(form);

export class FieldSources {
  private readonly reads = new Map<string, Ranked>();
  private indexes: Map<Ranked, Map<string, Map<unknown, Ranked>>> | undefined;
  private maskedAtTop: string[] = [];
  /** For each public field of the entity that the method has read, the first object in the result that has it. */
  private homes: Map<string, Fields> | undefined;

  constructor(private readonly trace: Trace) {}

  has(object: Fields, key: string): boolean {
    return this.reads.get(key)?.has(object) ?? false;
  }

  add(object: Fields, key: string, rank: number): void {
    const read = mapAt(this.reads, key);
    if (!read.has(object)) read.set(object, rank);
  }

  /** A field that class-transformer has masked loses ties, because the result has its masked value. */
  noteConverted(object: Fields, key: string): void {
    if (this.reads.get(key)?.get(object) === Rank.masked) this.reads.get(key)?.set(object, Rank.lowest);
  }

  /** Notes which of the entity's own fields an object explains. A masked one at the top level then loses ties elsewhere. */
  enter({ form, keys, origin }: Place): void {
    const { root } = this.trace;
    for (const key of keys) {
      if (!mayHaveRule(key) || this.reads.get(key)?.get(root) !== Rank.public || this.homes?.has(key))
        continue;
      const isHome = origin === root || (!(key in origin) && isWatched(root) && this.shares(root, form, key));
      if (isHome) (this.homes ??= new Map()).set(key, form);
    }
    if (origin !== root) return;
    const isMasked = (key: string) =>
      this.reads.get(key)?.get(root) === Rank.masked || this.trace.converted.get(key)?.get(root) === root;
    this.maskedAtTop = keys.filter(isMasked);
    for (const key of this.maskedAtTop) this.reads.get(key)?.set(root, Rank.lowest);
  }

  /** Returns the object from which the method has copied a field, or `undefined` to go by the field's path. */
  find(place: Place, key: string): Fields | undefined {
    const { form, origin } = place;
    if (key in origin && !mayHaveRule(key) && !this.trace.reached.has(form[key])) return undefined;
    const isData = this.maskedAtTop.length > 0 && !(key in origin) && this.trace.isData(form, key);
    const read = this.reads.get(key);
    const source = read && this.elect(place, key, read);
    if (!source || (isData && source === this.trace.root && this.maskedAtTop.includes(key))) return undefined;
    // An instance's hidden field can't have been spread over the entity's own.
    const isUnlisted =
      read.get(source) === Rank.lowest && this.trace.rulesOf(source).ruleOf(key) === 'hidden';
    if (isUnlisted && origin !== this.trace.root && this.homes?.get(key) === form) return this.trace.root;
    if (isUnlisted && this.isComputed(place, key, source)) return undefined;
    return read.get(source) === Rank.public && !read.has(origin) && this.mirrors(place, key)
      ? undefined
      : source;
  }

  remember(form: Fields, key: string, source: Fields, show: () => unknown): void {
    if (this.has(source, key))
      mapAt(shown, form).set(key, { root: this.trace.root, source, item: form[key], show });
  }

  /** Returns how a cached field was shown, unless the object is shared with an unrelated entity. */
  recall(form: Fields, key: string): (() => unknown) | undefined {
    const last = shown.get(form)?.get(key);
    if (!last || !Object.is(last.item, form[key])) return undefined;
    return last.root === this.trace.root || this.trace.reached.has(last.source) ? last.show : undefined;
  }

  /** Chooses among the objects whose field of this name was read. */
  private elect(place: Place, key: string, read: Ranked): Fields | undefined {
    const { form, origin } = place;
    const { root, reached, converted } = this.trace;
    if (read.size === 1 && read.has(origin)) return undefined;
    const mayHideReads = !reached.has(origin) || !Object.hasOwn(origin, key);
    if (mayHideReads && read.has(origin) && this.shares(origin, form, key)) return undefined;
    const equal = this.alike(read, form, key);
    if (equal?.has(origin) && (origin === root || converted.size > 0)) return undefined;
    if (equal) return mayHideReads && this.shares(origin, form, key) ? undefined : this.vote(place, equal);
    if (key in origin || typeof form[key] !== 'object') return undefined;
    // An ORM clones the JSON columns behind its getters.
    const top = this.vote(place, read);
    return !Object.hasOwn(top, key) && attempt(() => isCopy(form[key], top[key])) ? top : undefined;
  }

  /** Each field of the result votes for the candidates that share its value. */
  private vote({ form, keys, origin }: Place, all: Ranked): Fields {
    const { root } = this.trace;
    const voters = all.size > 1 ? keys.slice(0, MAX_VOTERS) : [];
    const votes = voters.map((key) => this.alike(all, form, key) ?? all);
    const common = voters.reduce((left, key) => (left.size > 1 && this.alike(left, form, key)) || left, all);
    const home = !all.has(origin) && all.get(root) === Rank.public ? root : origin;
    const rankOf = (one: Fields) => {
      if (one === origin) return Rank.inPlace;
      return all.get(one) === Rank.getter && all.has(home) ? Rank.lowest : all.get(one)!;
    };
    const scoreOf = (one: Fields) => votes.filter((vote) => vote.has(one)).length + rankOf(one);
    const firsts = [all, common, ...votes].map((some) => some.keys().next().value!);
    if (all.has(home)) firsts.unshift(home);
    return [...new Set(firsts)].reduce((top, one) => (scoreOf(one) > scoreOf(top) ? one : top));
  }

  /** Returns the objects that share a field with `form`, by rank and then latest first. */
  private alike(objects: Ranked, form: Fields, key: string): Ranked | undefined {
    const byKey = mapAt((this.indexes ??= new Map<Ranked, Map<string, Map<unknown, Ranked>>>()), objects);
    if (!byKey.has(key) && byKey.size < MAX_INDEXES) {
      const index = mapAt(byKey, key);
      for (const [one, rank] of [...objects].toReversed().toSorted(([, a], [, b]) => b - a))
        if (rank === Rank.getter || Object.hasOwn(one, key))
          attempt(() => mapAt(index, this.idOf(one[key])).set(one, rank));
    }
    return byKey.get(key)?.get(this.idOf(form[key]));
  }

  /** True for a number that an object gains without any other field of its source, such as the total of one line. */
  private isComputed({ form, keys, origin }: Place, key: string, source: Fields): boolean {
    if (typeof form[key] !== 'number' || key in origin || !this.trace.reached.has(origin)) return false;
    const isCopied = (name: string) =>
      name !== key && name in source && !(name in origin && this.shares(origin, form, name));
    return source !== this.trace.root && !keys.some(isCopied);
  }

  /** True if a decorated field is in its place, but was read from a duplicate, such as the entity's raw row. */
  private mirrors({ form, keys, origin }: Place, key: string): boolean {
    if (!this.trace.rulesOf(origin).ruleOf(key) || !this.shares(origin, form, key)) return false;
    const agrees = (name: string) =>
      typeof form[name] === 'object' || !Object.hasOwn(origin, name) || this.shares(origin, form, name);
    return origin === this.trace.root || keys.slice(0, MAX_VOTERS).every(agrees);
  }

  private shares(object: Fields, form: Fields, key: string): boolean {
    return attempt(() => this.idOf(object[key]) === this.idOf(form[key])) ?? false;
  }

  /** A number counts as its text, and an object as the copy that the method got. */
  private idOf(value: unknown): unknown {
    return this.trace.reached.get(value) ?? (typeof value === 'number' ? String(value) : value);
  }
}

/** True if a value has only been cloned or turned into text. Any other change may be a redaction, which a mask could undo. */
export function isCopy(item: unknown, original: unknown): boolean {
  if (Array.isArray(item) && Array.isArray(original))
    return item.length === original.length && item.every((one, at) => isCopy(one, original[at]));
  const textOf = (value: object) => (hasToJson(value) ? value.toJSON() : value.toString?.());
  return isDeepStrictEqual(item, original) || isDeepStrictEqual(item, textOf(Object(original)));
}

export function mapAt<K, A, B>(maps: Map<K, Map<A, B>> | WeakMap<K & object, Map<A, B>>, key: K): Map<A, B> {
  let map = maps.get(key as K & object);
  if (!map) maps.set(key as K & object, (map = new Map()));
  return map;
}
