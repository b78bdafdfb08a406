import type { Type } from '@nestjs/common';
import { DiscoveryService } from '@nestjs/core';
import { groupBy } from '../../common/collections/group-by.js';
import { applicationClasses, generatedNames, workerOptionsOf } from '../pipeline/index.js';
import { pathToRequestScope, type Provider, scopeOf } from '../internals/dependencies.js';
import { CRON_PREFIX, SINGLETON_PREFIX } from '../../protocol/hidden-types.js';
import { Schedule } from '../../common/runtime/cron-schedule.js';
import { cronProblems, singletonProblems } from './job-options-problems.js';
import type { CronJob, SingletonJob } from './job.interface.js';
import { type DecoratedMethod, methodsOn } from './job-metadata.js';
import { type DeclaredJobs, overrideProblems, withOverrides } from './job-overrides.js';
import type { SwarmCronOptions } from './swarm-cron.decorator.js';
import type { JobsOption } from './swarm-job.interface.js';
import type { SwarmSingletonOptions } from './swarm-singleton.decorator.js';

const DEFAULT_LATE_MS = 60_000;

/** An application's jobs, along with their configuration errors and warnings. */
export interface ExploredJobs extends DeclaredJobs {
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

type InheritedMethod = DecoratedMethod & { readonly isOverridden?: boolean };

/** A job method and the provider that it belongs to. */
interface FoundMethod {
  readonly method: InheritedMethod;
  readonly provider: Provider;
  readonly cls: Type<object>;
  /** The class and method, such as `Reports.send`, even if the job has a custom name. */
  readonly place: string;
  /** The job's name, which defaults to `place`. */
  readonly name: string;
}

/** Finds the `@SwarmCron` and `@SwarmSingleton` methods in an application's providers and controllers. */
export class JobExplorer {
  constructor(
    private readonly discovery: DiscoveryService,
    private readonly now: number,
  ) {}

  explore(option?: JobsOption): ExploredJobs {
    const all = this.findMethods();
    const found = all.filter(({ method }) => !method.isOverridden);
    const problems = [...found.flatMap((method) => this.problemsOf(method)), ...nameProblems(found)];
    if (problems.length > 0) return { crons: [], singletons: [], problems, warnings: [] };
    const ofKind = (kind: DecoratedMethod['decorator']): FoundMethod[] =>
      found.filter(({ method }) => method.decorator === kind);
    const declared = {
      crons: ofKind('@SwarmCron').map(cronJob),
      singletons: ofKind('@SwarmSingleton').map(singletonJob),
    };
    problems.push(...overrideProblems(declared, option, this.now));
    const jobs = problems.length > 0 ? declared : withOverrides(declared, option);
    return { ...jobs, problems, warnings: [...this.generatedNameWarnings(found), ...lostJobWarnings(all)] };
  }

  private findMethods(): FoundMethod[] {
    const wrappers = [...this.discovery.getProviders(), ...this.discovery.getControllers()] as Provider[];
    const instances = new Set<unknown>();
    return wrappers.flatMap((provider) => {
      const { instance, isAlias } = provider;
      const cls = classOf(provider);
      if (!cls || isAlias || (instance && instances.has(instance))) return [];
      if (instance) instances.add(instance);
      return [...methodsOn(cls), ...instanceMethods(cls.prototype as object)].map((method) => {
        const place = `${cls.name}.${String(method.key)}`;
        const { name = place } = (method.options ?? {}) as SwarmCronOptions;
        return { method, provider, cls, place, name };
      });
    });
  }

  private problemsOf({ method, place, provider, cls }: FoundMethod): string[] {
    const { decorator, key, expression, options } = method;
    const where = `${place}: ${decorator}`;
    if (workerOptionsOf(cls))
      return [`${where} can't be used on a worker; use worker.remind(), or move the method to a service`];
    if (methodsOn(cls).some((one) => one.key === key))
      return [`${where} can't be used on a static method; remove "static"`];
    const scope = scopeOf(provider);
    const path = pathToRequestScope(provider);
    if (scope)
      return [
        `${where} needs a single instance, but ${cls.name} is ${scope}; move the method to a service with the default scope`,
      ];
    if (path)
      return [
        `${where} runs without a request, but ${cls.name} injects ${path.join(', which injects ')}, which is request-scoped; move the method to a service without that dependency`,
      ];
    return decorator === '@SwarmCron'
      ? cronProblems(where, expression, options, this.now)
      : singletonProblems(where, options);
  }

  /** Warns about jobs named after minified classes, whose names may change in the next build. */
  private generatedNameWarnings(found: readonly FoundMethod[]): string[] {
    const unnamed = found.filter(({ name, place }) => name === place);
    const generated = generatedNames(
      unnamed.map(({ cls }) => cls.name),
      applicationClasses(this.discovery),
    );
    const names = unnamed.filter(({ cls }) => generated.has(cls.name)).map(({ name }) => `"${name}"`);
    if (names.length === 0) return [];
    return [
      `these jobs are named after minified classes: ${names.join(', ')}. If the next build renames them, they'll run twice during the deploy. Pass a { name } to @SwarmCron and @SwarmSingleton, or configure your build to keep class names`,
    ];
  }
}

/** Returns a provider's class. For a factory or value provider, that's the class of its instance. */
function classOf({ instance, isNotMetatype, metatype }: Provider): Type<object> | undefined {
  if (!isNotMetatype && typeof metatype === 'function') return metatype as Type<object>;
  if (typeof instance !== 'object' || instance === null) return undefined;
  const { constructor: cls } = (Object.getPrototypeOf(instance) ?? {}) as { constructor?: unknown };
  return typeof cls === 'function' ? (cls as Type<object>) : undefined;
}

/**
 * Returns a prototype's job methods, including inherited ones. As with Nest's handlers, an overriding method
 * needs its own decorator.
 */
function instanceMethods(prototype: object): InheritedMethod[] {
  const methods: InheritedMethod[] = [];
  const overridden = new Set<string | symbol>();
  for (
    let level: object | null = prototype;
    level && level !== Object.prototype;
    level = Object.getPrototypeOf(level) as object | null
  ) {
    for (const one of methodsOn(level)) methods.push({ ...one, isOverridden: overridden.has(one.key) });
    for (const key of Reflect.ownKeys(level)) overridden.add(key);
  }
  return methods;
}

function lostJobWarnings(all: readonly FoundMethod[]): string[] {
  return all
    .filter(({ place }) => all.every((one) => one.place !== place || one.method.isOverridden))
    .map(
      ({ place, method }) =>
        `${place} won't run as a job, because an override needs its own decorator; add ${method.decorator}, with { disabled: true } if it shouldn't run`,
    );
}

function nameProblems(found: readonly FoundMethod[]): string[] {
  const byName = groupBy(found, ({ method, name }) => `${method.decorator} "${name}"`);
  return [...byName].flatMap(([job, methods]) => {
    const [first, second] = methods;
    if (!second) return [];
    if (first.cls === second.cls && first.provider !== second.provider) {
      const modules = methods.map(({ provider }) => provider.host?.name ?? 'a module');
      return `${first.cls.name} is provided by ${modules.join(' and ')}, so ${job} is declared more than once; provide the class in one module and export it from there`;
    }
    const places = [...new Set(methods.map(({ place }) => place))];
    return `${places.join(' and ')}: ${job} is declared ${methods.length} times; give each a unique { name }`;
  });
}

function cronJob(found: FoundMethod): CronJob {
  const { name, method } = found;
  const { expression, options } = method;
  const { timeZone, disabled, rerun, lateMs, timeoutMs } = (options ?? {}) as SwarmCronOptions;
  return {
    name,
    type: CRON_PREFIX + name,
    schedule: new Schedule(expression as string, timeZone),
    isDisabled: disabled === true,
    rerun: rerun === true,
    lateMs: lateMs ?? DEFAULT_LATE_MS,
    timeoutMs,
    run: methodOf(found),
  };
}

function singletonJob(found: FoundMethod): SingletonJob {
  const { name, method } = found;
  const { disabled } = (method.options ?? {}) as SwarmSingletonOptions;
  return { name, type: SINGLETON_PREFIX + name, isDisabled: disabled === true, run: methodOf(found) };
}

/**
 * Returns a function that calls the job's method. It looks up the method on every call, so that tests can
 * replace it.
 */
function methodOf({ provider, method }: FoundMethod): (argument: unknown) => unknown {
  return (argument) =>
    (provider.instance as Record<PropertyKey, (argument: unknown) => unknown>)[method.key]!(argument);
}
