// Serializing an instance drops its class, so that's the last moment to leave out the fields that it hides from users.
import { attempt } from '../../errors/attempt.js';
import type { KernelLogger } from '../../runtime/runtime.interface.js';
import type { RefFactory } from '../payload.interface.js';
import { kindOf, type PayloadKind } from '../payload-kind.js';
import { type ClassRules, mayHaveRule, recordOf, type RulesOf } from './class-rules.js';
import { isCopy, type Place } from './field-sources.js';
import { JsonTrace } from './json-trace.js';
import { type Fields, hasFields, hasToJson, mapItems } from './replace-objects.js';

const OMITTED = Symbol();

type TypeOf = (item: Fields) => ClassRules | undefined;
/** `rulesOf` returns the rules of an object's class. It's missing without class-transformer. */
export type HiddenFieldsSource = { rulesOf: RulesOf | undefined; logger: KernelLogger };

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
    const trace = hasToJson(value) && new JsonTrace(value, this.source.rulesOf);
    if (trace) {
      const form = this.convert(trace.run(value), () => declared, trace, value);
      trace.stored.restoreEntities();
      return form;
    }
    const isHidden = (key: string) => this.source?.rulesOf?.(value).ruleOf(key) === 'hidden';
    const hasRules = kind === 'error' ? Object.keys(value).some(isHidden) : kind === 'plain' && declared;
    return hasRules || kind === 'instance' ? this.visibleFields(value, value, declared) : value;
  }

  /** Called for an instance that is serialized with all of its fields. Reports those that its class hides. */
  flattened(value: object): void {
    const prototype = Object.getPrototypeOf(value) as object;
    if (!this.source || this.reported.get(prototype)) return;
    // The method gets a copy, because it may delete fields. If it needs the original, that must not fail the message.
    const jsonOfCopy = () => Object.setPrototypeOf(structuredClone(value), prototype).toJSON();
    const json: unknown = hasToJson(value) && !this.reported.has(prototype) && attempt(jsonOfCopy);
    const rules = this.source.rulesOf?.(value);
    const hides = (key: string) =>
      rules?.ruleOf(key) === 'hidden' || (hasFields(json) && json[key] === undefined);
    const keys = Object.keys(value).filter((key) => hides(key) && (value as Fields)[key] !== undefined);
    this.reported.set(prototype, keys.length > 0);
    if (keys.length === 0) return;
    const subject = value.constructor?.name || 'anonymous';
    const problem = `An instance of ${subject} was copied to a plain object with the fields that its class hides (${keys.slice(0, 5).join(', ')}), so nothing hides them from users anymore`;
    const remedy = `If it's a reply for a user, call the worker through ref.as(caller). Otherwise, send only the fields that the receiver needs`;
    this.source.logger.advise?.({ id: 'hidden-fields', subject, problem, remedy });
  }

  readonly reportLocked = (entity: object): void => {
    const name = entity.constructor?.name || 'anonymous';
    const problem = `A toJSON() froze or sealed an instance of ${name} through a saved reference, so spreading that instance now omits its hidden fields`;
    const remedy = `Call Object.freeze() or Object.seal() directly, or freeze a copy`;
    this.source?.logger.advise?.({ id: 'hidden-fields', subject: `${name}.frozen`, problem, remedy });
  };

  private visibleFields(form: Fields, origin: Fields, declared?: ClassRules, trace?: JsonTrace): Fields {
    const place = { form, keys: Object.keys(form), origin };
    trace?.sources.enter(place);
    // Assigning this key to `{}` would set its prototype, and the encoder could no longer reject it.
    const visible: Record<string, unknown> = place.keys.includes('__proto__') ? Object.create(null) : {};
    for (const key of place.keys) {
      let item = form[key];
      if (mayHaveRule(key) || hasFields(item)) item = this.visibleValue(place, key, item, declared, trace);
      if (item !== OMITTED) visible[key] = item;
    }
    return visible;
  }

  /** Applies the rules of a field's source: `origin`, unless `toJSON()` has read it from another object. */
  private visibleValue(place: Place, key: string, item: unknown, declared?: ClassRules, trace?: JsonTrace) {
    const { form, origin } = place;
    const converted = trace?.converted.get(key)?.get(item);
    const here = trace?.converted.get(key)?.get(origin);
    const isUntouched = form === origin && !trace?.stored.hasWritten(form, key);
    let moved = converted ? (here ?? converted) : isUntouched ? undefined : trace?.sources.find(place, key);
    if (converted && Object.is(item, origin[key])) moved = undefined;
    // A `toJSON()` may add fields, even if its class hides all that it doesn't expose.
    const source = moved ?? (key in origin ? origin : form);
    const own = this.source?.rulesOf?.(origin);
    const classes = [
      source === origin ? own : this.source?.rulesOf?.(source),
      moved && trace?.declared.get(moved),
      declared === own ? undefined : declared,
    ];
    const rules = classes.map((one) => one?.ruleOf(key));
    if (own?.getters.includes(key)) rules.push(own.ruleOf(key));
    // class-transformer may have given another field this name.
    const isHidden = rules.includes('hidden') && (!here || here === origin || item === origin[key]);
    const mask = !converted && rules.find((rule) => typeof rule === 'function');
    const isCurrent =
      isHidden || converted || (moved && moved !== form) || (mask && trace?.sources.has(source, key));
    const cached = !isCurrent && trace?.sources.recall(form, key);
    if (cached) return cached();
    const types = trace && hasFields(item) && source !== origin && !moved ? trace.typesIn(form) : undefined;
    const typeOf = (one: Fields) =>
      classes.map((some) => some?.typeOf(key, source, one)).find(Boolean) ?? types?.get(one);
    const from = trace && !isHidden && (mask || hasFields(item)) ? (moved ?? origin)[key] : item;
    const isSame = Object.is(item, from) || (hasFields(item) && item === trace?.reached.get(from));
    if (isHidden || (mask && (isSame || isCopy(item, source[key])))) {
      const value = isHidden ? undefined : source[key];
      // A cached clone can differ from its source later.
      const unmasked = () => (isSame || isCopy(item, value) ? value : item);
      const show = () => (mask && !isHidden ? this.convert(mask(source, unmasked()), typeOf) : OMITTED);
      trace?.sources.remember(form, key, source, show);
      return show();
    }
    if (!trace || !hasFields(item)) return this.convert(item, typeOf);
    const isData = trace.originalOf(item) === from && !trace.stored.hasWritten(moved ?? origin, key);
    if (isData && !trace.stored.hasChanged(from)) return this.convert(from, typeOf);
    return this.convert(item, typeOf, trace, from);
  }

  /** @param origin the value at the same path in the object whose `toJSON()` has made `value` */
  private convert(value: unknown, typeOf: TypeOf, trace?: JsonTrace, origin?: unknown): unknown {
    if (trace && hasToJson(Object(value))) value = trace.originalOf(value);
    if (!hasFields(value)) return value;
    const declared = typeOf(value) ?? trace?.declared.get(value);
    if (!trace && (!declared || declared === this.source?.rulesOf?.(value))) return value;
    const kind = kindOf(value, this.refs);
    const toJSON = () => this.publicFormOf(value, kind, declared);
    trace?.noteBuilt(value);
    // An instance that `toJSON()` has created or changed can hold the fields of others, too.
    const isEntity = kind === 'instance' || hasToJson(value);
    if (trace && isEntity && (trace.stored.isNew(value) || trace.stored.hasChanged(value)))
      return this.convert(trace.run({ toJSON }), () => undefined, trace);
    if (kind === 'instance' && !declared) return value;
    if (hasToJson(value)) return toJSON();
    // The entity's own data is its own source wherever the method has put it, but a stored copy isn't.
    if (declared && kind === 'plain' && trace?.reached.has(value)) origin = value;
    if (origin === value && trace?.typesIn(value)) origin = undefined;
    if (kind === 'plain' && isRecordOf(value, origin))
      return this.visibleFields(value, Object.fromEntries(origin), declared && recordOf(declared), trace);
    if (origin instanceof Map && kind === 'plain') origin = Object.fromEntries(origin);
    if (origin instanceof Map || origin instanceof Set) origin = [...origin];
    // MikroORM's `Ref` has the JSON of its entity.
    const from: Fields = Object(origin)['__helper']?.entity ?? Object(origin);
    if (trace && kind === 'plain') return this.visibleFields(value, from, declared, trace);
    const itemType: TypeOf = (item) => typeOf(item) ?? trace?.typesIn(value)?.get(item);
    return mapItems(value, (item, at) => this.convert(item, itemType, trace, from[at])) ?? toJSON();
  }
}

/** True if an object has only the keys of a Map or a SwarmMap. */
function isRecordOf(object: Fields, map: unknown): map is Map<string, unknown> {
  if (!(map instanceof Map) && Object(map)[Symbol.toStringTag] !== 'SwarmMap') return false;
  const keys = new Set(
    Array.from((map as Map<unknown, unknown>).keys(), (key) => attempt(() => String(key))),
  );
  return Object.keys(object).every((key) => keys.has(key));
}
