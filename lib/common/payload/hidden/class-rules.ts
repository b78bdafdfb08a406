import type { Fields } from './replace-objects.js';

/** `'hidden'`, or a function that returns the masked value of an object's field. */
export type FieldRule = 'hidden' | ((object: Fields, value: unknown) => unknown) | undefined;

/** What a class's decorators say about its fields. */
export interface ClassRules {
  /** The keys of the class's prototypes that have a rule. */
  readonly getters: readonly string[];
  /** True for the rules of an object that stands for a Map. */
  readonly isRecord?: true;
  ruleOf(key: string): FieldRule;
  /** Returns the rules that a field declares for its value or item, even if that is a plain object. */
  typeOf(key: string, object: Fields, item: Fields): ClassRules | undefined;
}

export type RulesOf = (object: object) => ClassRules;

export const NO_RULES: ClassRules = { getters: [], ruleOf: () => undefined, typeOf: () => undefined };

/** Returns the rules of a plain object that stands for a Map, whose declared type is that of its values. */
export const recordOf = (rules: ClassRules): ClassRules =>
  rules.isRecord ? rules : { ...NO_RULES, isRecord: true, typeOf: () => rules };

/** The keys that have a decorator in any class. `undefined` stands for a whole class, and so for any key. */
export const decorated = new Set<string | undefined>();
export const mayHaveRule = (key: string) => decorated.has(key) || decorated.has(undefined);
