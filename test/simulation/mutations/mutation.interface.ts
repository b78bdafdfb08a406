import { vi } from 'vitest';
import type { Outcome } from '../runs/outcome.js';

/**
 * A bug that is injected into the kernel on purpose, and the guarantee violation that the simulation must
 * report for it.
 */
export interface Mutation {
  /** Describes the bug, as a phrase that can follow "a node that". */
  readonly name: string;
  /** Matches the expected violation. At least one reported violation must match. */
  readonly violation: RegExp;
  /** The simulation run that must detect the bug. It reports no violation without the bug. */
  run(seed: number): Promise<Outcome>;
  /** Injects the bug into all nodes until `vi.restoreAllMocks()` is called. */
  inject(): void;
}

/** A replacement for a method. `original` calls the real method. */
type Replacement<Self, Args extends readonly unknown[], Result> = (
  self: Self,
  original: (...args: Args) => Result,
  ...args: Args
) => Result;

type AnyFunction = (...args: never[]) => unknown;

/**
 * Replaces a method on all instances of a class until `vi.restoreAllMocks()` is called.
 *
 * @param method the method itself, so that the compiler notices when it's renamed. `Type.prototype['name']` reaches
 *   private methods too.
 * @returns a function that restores the method earlier
 */
export function replaceMethod<Self, Args extends readonly unknown[], Result>(
  type: { readonly prototype: object },
  method: AnyFunction,
  replacement: Replacement<Self, Args, Result>,
): () => void {
  const methods = type.prototype as Record<string, AnyFunction>;
  const spy = vi.spyOn(methods, keyOf(methods, method)).mockImplementation(function (
    this: unknown,
    ...args: never[]
  ): unknown {
    const original = (...given: Args): Result => method.apply(this, given as unknown as never[]) as Result;
    return replacement(this as Self, original, ...(args as unknown as Args));
  });
  return () => spy.mockRestore();
}

/**
 * Like `replaceMethod`, but for a getter.
 *
 * @param read reads the getter, as in `(row) => row.isListed`
 */
export function replaceGetter<Self extends object, Value>(
  type: { readonly prototype: Self },
  read: (self: Self) => Value,
  replacement: (self: Self, original: () => Value) => Value,
): void {
  const name = String(read(new Proxy({} as Self, { get: (_, key) => key })));
  const getters = type.prototype as Record<string, unknown>;
  const original = Object.getOwnPropertyDescriptor(getters, name)?.get;
  if (original === undefined) throw new TypeError(`${name} is not a getter`);
  vi.spyOn(getters, name, 'get').mockImplementation(function (this: unknown): Value {
    return replacement(this as Self, () => original.call(this) as Value);
  });
}

/** Like `replaceMethod`, but for an exported function. Only calls from other modules are affected. */
export function replaceFunction<Args extends readonly unknown[], Result>(
  module: object,
  original: (...args: Args) => Result,
  replacement: (original: (...args: Args) => Result, ...args: Args) => Result,
): void {
  const functions = module as Record<string, AnyFunction>;
  vi.spyOn(functions, keyOf(functions, original)).mockImplementation((...args: never[]) =>
    replacement(original, ...(args as unknown as Args)),
  );
}

/** Finds a function by identity, because a function that is already replaced no longer has its name. */
function keyOf(owner: object | null, member: AnyFunction): string {
  if (owner === null) throw new TypeError(`${member.name} belongs to another class or module`);
  const isModule = Object.getPrototypeOf(owner) === null;
  // The exports of a module are getters in the test runner. Those of a class must not run on its prototype.
  const found = Object.entries(Object.getOwnPropertyDescriptors(owner)).find(
    ([, { value, get }]) => (isModule && get !== undefined ? get() : value) === member,
  );
  return found?.[0] ?? keyOf(Object.getPrototypeOf(owner) as object | null, member);
}
