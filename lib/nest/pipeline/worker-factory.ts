// Creates the instances of a worker class. Each call of a factory returns a new one, so two names never share an instance.
import type { Type } from '@nestjs/common';
import type { ModuleRef } from '@nestjs/core';
import { injectsTransients, type Provider } from '../internals/dependencies.js';

/** The dependencies that Nest injects into a class, as constructor arguments and `@Inject()` properties. */
interface Injection {
  readonly args: readonly unknown[];
  readonly properties: ReadonlyArray<readonly [PropertyKey, unknown]>;
}

/**
 * Returns a factory that instantiates a worker class with its module's dependencies, none of which may be
 * request-scoped.
 *
 * Nest resolves the dependencies once, into a probe class that records them without running the worker's
 * constructor. Each worker then costs a plain `new` (0.07 µs, compared with 18 µs for `ModuleRef.resolve`).
 * If the class injects transient providers, which can't be shared, Nest creates each instance instead.
 */
export async function workerFactory(
  cls: Type<object>,
  provider: Provider,
  moduleRef: ModuleRef,
): Promise<() => object | Promise<object>> {
  if (injectsTransients(provider)) {
    return () => moduleRef.resolve<object>(provider.token, undefined, { strict: true });
  }
  const { args, properties } = await probe(cls, moduleRef);
  return () => {
    const instance = Reflect.construct(cls, args) as Record<PropertyKey, unknown>;
    for (const [key, value] of properties) instance[key] = value;
    return instance;
  };
}

/** Returns an error message if Nest has to create the class's instances, but would create only one. */
export function sharedInstanceProblems(cls: Type<object>, provider: Provider): string[] {
  if (provider.isTransient || !injectsTransients(provider)) return [];
  return [
    `${cls.name} injects a transient provider, but isn't transient itself, so all its names would share one instance; remove its @Injectable(), which overrides @SwarmWorker(), or give it { scope: Scope.TRANSIENT }`,
  ];
}

async function probe(cls: Type<object>, moduleRef: ModuleRef): Promise<Injection> {
  let args: readonly unknown[] = [];
  const Probe = class {
    constructor(...given: unknown[]) {
      args = given;
    }
  };
  // Nest reads the injection metadata through the prototype chain.
  Object.setPrototypeOf(Probe, cls);
  Object.setPrototypeOf(Probe.prototype, cls.prototype as object);
  Object.defineProperty(Probe, 'name', { value: cls.name });
  const instance = (await moduleRef.create(Probe)) as Record<PropertyKey, unknown>;
  return { args, properties: Reflect.ownKeys(instance).map((key) => [key, instance[key]] as const) };
}
