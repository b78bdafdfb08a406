// Decides what each parameter of a handler receives. A parameter without a decorator gets what it appears to get, or
// nothing. If the signature doesn't show which, startup fails.
import type { Type } from '@nestjs/common';
import {
  type DecoratedParameter,
  decoratedParameters,
  parameterTypes,
} from '../internals/handler-metadata.js';

const PRIMITIVES: ReadonlySet<unknown> = new Set([Number, String, Boolean, BigInt, Symbol]);

/** The parameters of a handler that receive a value. */
export interface ParameterRoles {
  readonly parameters: readonly DecoratedParameter[];
  /** Set if the signature is ambiguous. */
  readonly problem?: string;
}

/**
 * Returns a handler's decorated parameters, and those that need no decorator: the first is the payload, and the second is
 * the context, unless it has a default value or a primitive type, or another parameter has `@Ctx()`.
 */
export function parameterRolesOf(cls: Type<object>, method: string): ParameterRoles {
  const parameters = decoratedParameters(cls, method);
  const kindAt = (at: number) => parameters.find(({ index }) => index === at)?.kind;
  const has = (wanted: DecoratedParameter['kind']) => parameters.some(({ kind }) => kind === wanted);
  if (!kindAt(0)) parameters.push({ index: 0, kind: 'payload' });
  const types = parameterTypes(cls, method);
  // `length` counts the parameters before the first default value.
  const { length } = (cls.prototype as Record<string, () => unknown>)[method]!;
  if (kindAt(1) || Math.max(length, types.length) < 2) return { parameters };
  const second = `${cls.name}.${method}: its second parameter`;
  if (kindAt(0) === 'context' && !has('payload'))
    return { parameters, problem: `${second} would get nothing; decorate it with @Payload()` };
  if (has('context') || PRIMITIVES.has(types[1]) || length === 1) return { parameters };
  if (length > 1) return { parameters: [...parameters, { index: 1, kind: 'context' }] };
  return {
    parameters,
    problem: `${second} may be the context, but a default value on the first one, or a decorator that wraps the method, hides that; decorate it with @Ctx(), or move it into the payload`,
  };
}
