// Decides what is sent in place of a class instance. A copy has no class, so it can't hide anything. A user therefore
// gets the form that the class defines, and nobody else gets an instance that hides something.
//
// Nothing is traced, compared by value, or changed. Where two rules apply to one field, the value is refused.
import { isObject, isPlainObject } from '../collections/type-guards.js';
import { attempt } from '../errors/attempt.js';
import { type ClassSerializer, Effect } from './class-serializer.interface.js';
import { classNameOf, kindOf, type PayloadKind } from './payload-kind.js';
import type { PayloadRules, RefFactory } from './payload.interface.js';

interface WithJson {
  toJSON(): unknown;
}

/** These keep their types, and contain no other objects. */
const LEAVES: ReadonlySet<PayloadKind> = new Set(['date', 'buffer', 'typed-array', 'array-buffer']);

export function hasToJson(value: object): value is WithJson {
  return typeof (value as Partial<WithJson>).toJSON === 'function';
}

export class InstanceForms {
  /** The objects of the current value that lead to no decorator, so that each is searched once. */
  private readonly searched = new Set<object>();

  constructor(
    private readonly refs: RefFactory,
    private readonly serializer: ClassSerializer | undefined,
  ) {}

  /**
   * Returns what to serialize in place of an object, which may be the object itself. The result's own values have yet
   * to be converted.
   *
   * @throws Error with the reason if the object is refused, or any error from its class's code
   */
  formOf(value: object, kind: PayloadKind, instances: PayloadRules['instances']): unknown {
    if (instances === 'refuse') return value;
    if (instances === 'public') return this.publicFormOf(value, kind);
    if (kind === 'instance') return this.internalFormOf(value, instances === 'reply');
    // Such as a URL, whose data is in internal slots.
    const json = kind === 'refused' && hasToJson(value) ? value.toJSON() : undefined;
    return isScalar(json) ? json : value;
  }

  /** Call it after each value for a user. */
  forgetValue(): void {
    if (this.searched.size > 0) this.searched.clear();
  }

  /** A payload's `@Transform()` is for parsing it, so only a reply is refused for one. */
  private internalFormOf(value: object, isReply: boolean): unknown {
    const { serializer } = this;
    if (hasToJson(value)) {
      // The method may delete them.
      const keys = Object.keys(value).filter((key) => Reflect.get(value, key) !== undefined);
      const json = value.toJSON();
      if (isScalar(json)) return json;
      const isWhole = keys.length > 0 && keys.every((key) => Reflect.get(Object(json), key) !== undefined);
      if (isReply || !isWhole) throw copyRefusal(value, 'toJSON()', isReply);
    }
    if (serializer?.effectOf(value) === Effect.Hides && (isReply || serializer.omitsFieldOf(value)))
      throw copyRefusal(value, 'class-transformer decorators', isReply);
    return withVisibleData(value);
  }

  private publicFormOf(value: object, kind: PayloadKind): unknown {
    if (LEAVES.has(kind)) return value;
    const ref = kind === 'ref' && this.refs.describe(value);
    if (ref) return { name: ref.name, type: ref.type };
    if (hasToJson(value)) return this.jsonOf(value);
    if (this.serializer?.effectOf(value)) return this.serializer.toPlain(value);
    return kind === 'instance' ? withVisibleData(value) : value;
  }

  private jsonOf(value: WithJson): unknown {
    this.assertBypassesNothing(value, [value]);
    const json = value.toJSON();
    if (json !== value && !isPlainObject(json)) return json;
    const fields = json as Readonly<Record<string, unknown>>;
    if (this.serializer) {
      // Getters can lead to more objects. Reading others than those that the result names could load a relation.
      const named = Object.keys(fields).filter((key) => isObject(fields[key]));
      this.assertBypassesNothing(
        value,
        named.map((key) => attempt(() => Reflect.get(value, key))).filter(isObject),
      );
    }
    if (fields['toJSON'] !== value.toJSON) return fields;
    // The method has returned its own object, or has spread one that has the method as a field.
    const { toJSON: _, ...rest } = fields;
    return rest;
  }

  /** Throws if the method can reach an instance with hidden fields, unless it leaves the conversion to class-transformer. */
  private assertBypassesNothing(value: WithJson, pending: object[]): void {
    const { serializer, searched } = this;
    if (!serializer) return;
    const added: object[] = [];
    for (let one = pending.pop(); one; one = pending.pop()) {
      if (searched.has(one)) continue;
      if (serializer.effectOf(one) === Effect.Hides) {
        for (const unfinished of added) searched.delete(unfinished);
        if (serializer.isUsedBy(value.toJSON)) return;
        throw new Error(
          `the toJSON() of ${classNameOf(value)} would bypass the class-transformer decorators of ${classNameOf(one)}: remove one of the two, or make the method return instanceToPlain(this)`,
        );
      }
      searched.add(one);
      added.push(one);
      const kind = kindOf(one, this.refs);
      if (LEAVES.has(kind) || kind === 'ref' || kind === 'refused') continue;
      for (const item of kind === 'map' || kind === 'set' ? (one as Set<unknown>) : Object.values(one))
        if (isObject(item)) pending.push(item);
    }
  }
}

/** True for the JSON of an ID or a decimal. */
function isScalar(json: unknown): json is string | number {
  return typeof json === 'string' || typeof json === 'number';
}

function copyRefusal(value: object, lost: string, isReply: boolean): Error {
  const remedy = isReply ? 'call the worker through ref.as(user), or return plain data' : 'pass plain data';
  return new Error(`a copy of ${classNameOf(value)} would lose its ${lost}, and hide nothing: ${remedy}`);
}

/** @throws Error if all of an instance's data is behind getters, so that it would arrive empty */
function withVisibleData(value: object): object {
  if (Object.keys(value).length > 0) return value;
  // The last prototype is `Object.prototype`, possibly that of another realm.
  for (let at = Object.getPrototypeOf(value); Object.getPrototypeOf(at); at = Object.getPrototypeOf(at))
    if (Object.values(Object.getOwnPropertyDescriptors(at)).some(({ get }) => get))
      throw new Error(
        `is an instance of ${classNameOf(value)} that has only getters, so it would arrive empty: use plain data`,
      );
  return value;
}
