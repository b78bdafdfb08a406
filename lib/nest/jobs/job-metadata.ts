import { SwarmConfigurationError } from '../../common/errors/index.js';
import { standardDecoratorProblem } from '../decorators/worker-metadata.js';

/** The metadata key for the `DecoratedMethod` list on a prototype, or on a class for static methods. */
const JOBS_METADATA = 'nestjs-swarm:jobs';

/** One use of `@SwarmCron` or `@SwarmSingleton`, with its unvalidated arguments. */
export interface DecoratedMethod {
  readonly key: string | symbol;
  readonly decorator: '@SwarmCron' | '@SwarmSingleton';
  /** The cron expression. Not set for singletons. */
  readonly expression?: unknown;
  readonly options: unknown;
}

/** A decorator for a method that takes either one argument of type `A` or no arguments. */
export type Runs<A> = <M extends (argument: A) => unknown>(
  target: object,
  key: string | symbol,
  descriptor: TypedPropertyDescriptor<M>,
) => void;

/**
 * Returns a decorator that records the job method on the class's prototype, so the record survives if another
 * decorator replaces the function.
 */
export function decoratedMethod(method: Omit<DecoratedMethod, 'key'>): Runs<never> {
  return (target: object, key: unknown) => {
    // Standard ECMAScript method decorators are called with the function and a context object.
    if (typeof key === 'object' && key !== null)
      throw new SwarmConfigurationError([standardDecoratorProblem(method.decorator, key)]);
    const others = methodsOn(target);
    Reflect.defineMetadata(
      JOBS_METADATA,
      [...others, { ...method, key: key as string | symbol }] satisfies DecoratedMethod[],
      target,
    );
  };
}

/**
 * Returns the job methods declared directly on a prototype, or the static job methods of a class. Excludes
 * inherited methods.
 */
export function methodsOn(target: object): readonly DecoratedMethod[] {
  return (Reflect.getOwnMetadata(JOBS_METADATA, target) ?? []) as readonly DecoratedMethod[];
}
