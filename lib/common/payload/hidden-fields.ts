// Serializing an instance drops its class, so that's the last moment to leave out the fields that it hides from users.
import type { KernelLogger } from '../runtime/runtime.interface.js';
import type { RefFactory } from './payload.interface.js';
import { kindOf, type PayloadKind } from './payload-kind.js';
import { type ClassRules, hasToJson, isCopy, JsonTrace, mayHaveRule } from './json-trace.js';
import { type Fields, hasFields, mapItems } from './replace-objects.js';

type TypeOf = (item: Fields) => ClassRules | undefined;
/** `rulesOf` returns the rules of an object's class. It's missing without class-transformer. */
export type HiddenFieldsSource = { rulesOf: ((one: object) => ClassRules) | undefined; logger: KernelLogger };

export class HiddenFields {
  /** The prototypes that have been checked, each with whether it was reported. */
  private readonly reported = new WeakMap<object, boolean>();

  constructor(
    private readonly refs: RefFactory,
    private readonly source: HiddenFieldsSource | undefined,
  ) {}

  /** Returns what a user may see of an object, or the object itself. The result's own values have yet to be converted. */
  publicFormOf(value: object, kind: PayloadKind, declared?: ClassRules): unknown {
    if (!hasFields(value)) return value;
    const ref = kind === 'ref' && this.refs.describe(value);
    if (ref) return { name: ref.name, type: ref.type };
    if (!this.source?.rulesOf) return hasToJson(value) ? value.toJSON() : value;
    const trace = hasToJson(value) && new JsonTrace(this.source.rulesOf);
    if (trace) return this.convert(trace.run(value), () => declared, trace, value);
    const isHidden = (key: string) => this.source?.rulesOf?.(value).ruleOf(key) === 'hidden';
    const hasRules = kind === 'error' ? Object.keys(value).some(isHidden) : kind === 'plain' && declared;
    return hasRules || kind === 'instance' ? this.visibleFields(value, value, declared) : value;
  }

  /** Called for an instance that is serialized with all of its fields. Reports those that its class hides. */
  flattened(value: object): void {
    const prototype = Object.getPrototypeOf(value) as object;
    if (!this.source || this.reported.get(prototype)) return;
    let json: Fields | undefined;
    try {
      const copy = hasToJson(value) && !this.reported.has(prototype) && structuredClone(value);
      if (copy) json = [Object.setPrototypeOf(copy, prototype).toJSON()].find(hasFields);
    } catch {
      // The method gets a copy, because it may delete fields. If it needs the original, that must not fail the message.
    }
    const rules = this.source.rulesOf?.(value);
    const hides = (key: string) => rules?.ruleOf(key) === 'hidden' || (json && json[key] === undefined);
    const keys = Object.keys(value).filter((key) => hides(key) && (value as Fields)[key] !== undefined);
    this.reported.set(prototype, keys.length > 0);
    if (keys.length === 0) return;
    const subject = value.constructor?.name || 'anonymous';
    const problem = `An instance of ${subject} was copied to a plain object with the fields that its class hides (${keys.slice(0, 5).join(', ')}), so nothing hides them from users anymore`;
    const remedy = `If it's a reply for a user, call the worker through ref.as(caller). Otherwise, send only the fields that the receiver needs`;
    this.source.logger.advise?.({ id: 'hidden-fields', subject, problem, remedy });
  }

  /** Applies to each field the rules of its source: `origin`, unless `toJSON()` has read it from another object. */
  private visibleFields(form: Fields, origin: Fields, declared?: ClassRules, trace?: JsonTrace): Fields {
    const own = this.source?.rulesOf?.(origin);
    const foreign = declared === own ? undefined : declared;
    const visible = Object.keys(form).map((key, _, keys) => {
      if (!mayHaveRule(key) && !hasFields(form[key])) return [key, form[key]];
      const [converted, here] = [trace && form[key], origin].map((at) => trace?.converted.get(key)?.get(at));
      const read = converted ? (here ?? converted) : trace?.sourceOf(form, key, keys.slice(0, 50), origin);
      const isTraced = !converted && trace?.reached.has(origin) && Object.hasOwn(origin, key);
      const moved = read && (isTraced || !Object.is(form[key], origin[key])) ? read : undefined;
      // A `toJSON()` may add fields, even if its class hides all that it doesn't expose.
      const source = moved ?? (key in origin ? origin : form);
      const rules = [this.source?.rulesOf?.(source), moved && trace?.declared.get(moved), foreign];
      const found = [...rules, own?.getters.includes(key) ? own : undefined].map((one) => one?.ruleOf(key));
      if (found.includes('hidden') && (!here || here === origin || form[key] === origin[key])) return null;
      const [item, mask] = [form[key], !converted && found.find((rule) => typeof rule === 'function')];
      const typeOf = (one: Fields) => rules.map((some) => some?.typeOf(key, source, one)).find(Boolean);
      const from = trace && (mask || hasFields(item)) ? (moved ?? origin)[key] : item;
      const isSame = Object.is(item, from) || (hasFields(item) && item === trace?.reached.get(from));
      if (mask && (isSame || isCopy(item, source[key]))) return [key, this.convert(mask(source), typeOf)];
      return [key, isSame ? this.convert(from, typeOf) : this.convert(item, typeOf, trace, from)];
    });
    return Object.fromEntries(visible.filter((entry) => entry !== null));
  }

  /** @param origin the value at the same path in the object whose `toJSON()` has made `value` */
  private convert(value: unknown, typeOf: TypeOf, trace?: JsonTrace, origin?: unknown): unknown {
    if (!hasFields(value)) return value;
    const declared = typeOf(value) ?? trace?.declared.get(value);
    if (!trace && (!declared || declared === this.source?.rulesOf?.(value))) return value;
    const kind = kindOf(value, this.refs);
    const toJSON = () => this.publicFormOf(value, kind, declared);
    // An instance that `toJSON()` has created can hold the fields of others, too.
    if (trace && !trace.reached.has(value) && (kind === 'instance' || hasToJson(value)))
      return this.convert(trace.run({ toJSON }), () => undefined, trace);
    if (hasToJson(value)) return toJSON();
    if (origin instanceof Map && kind === 'plain') origin = Object.fromEntries(origin);
    if (origin instanceof Map || origin instanceof Set) origin = [...origin];
    // MikroORM's `Ref` has the JSON of its entity.
    const from: Fields = Object(origin)['__helper']?.entity ?? Object(origin);
    if (trace && kind === 'plain') return this.visibleFields(value, from, declared, trace);
    return mapItems(value, (item, at) => this.convert(item, typeOf, trace, from[at])) ?? toJSON();
  }
}
