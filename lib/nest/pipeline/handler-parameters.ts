import type { ArgumentMetadata, PipeTransform, Type } from '@nestjs/common';
import { type DecoratedParameter, parameterTypes } from '../internals/handler-metadata.js';
import type { ParameterPipes } from '../internals/nest-enhancers.js';
import { MessageExecutionContext } from './message-execution-context.js';
import { parameterRolesOf } from './parameter-roles.js';
import type { SwarmContext } from '../../kernel/workers/api/swarm-context.js';

interface Parameter {
  readonly index: number;
  readonly read: ParameterReader;
  readonly pipes: readonly PipeTransform[];
  /**
   * True if the argument can be read synchronously, because the parameter has no pipes and no custom
   * decorator.
   */
  readonly isSynchronous: boolean;
  readonly argument: ArgumentMetadata;
}

/** Extracts one handler argument from a message. */
export type ParameterReader = (payload: unknown, context: SwarmContext) => unknown;

type HostFactory = (payload: unknown, context: SwarmContext) => MessageExecutionContext;

/**
 * Converts a message into handler arguments, either with one synchronous reader per argument or, if pipes or
 * custom decorators are involved, asynchronously.
 */
export type CompiledParameters =
  | { readonly readers: readonly ParameterReader[] }
  | { argumentsOf(payload: unknown, context: SwarmContext): Promise<unknown[]> };

/**
 * Compiles a handler's parameters: those with `@Payload`, `@Payload('field')`, `@Ctx`, or a custom decorator, and those
 * that `parameterRolesOf` adds. Pipes work as in a controller, except that `@Ctx` runs only its own pipes.
 */
export function compileParameters(
  cls: Type<object>,
  method: string,
  pipes: ParameterPipes,
  contextType: string,
): CompiledParameters {
  const types = parameterTypes(cls, method);
  const hostOf: HostFactory = (payload, context) =>
    new MessageExecutionContext(contextType, cls, method, payload, context);
  const parameters = parameterRolesOf(cls, method).parameters.map((parameter) =>
    compileParameter(parameter, types[parameter.index], pipes, hostOf),
  );
  const length = Math.max(...parameters.map(({ index }) => index)) + 1;
  if (parameters.every(({ isSynchronous }) => isSynchronous)) return synchronousArguments(parameters, length);
  return asynchronousArguments(parameters, length);
}

function synchronousArguments(parameters: readonly Parameter[], length: number): CompiledParameters {
  const readers = Array.from({ length }, (): ParameterReader => () => undefined);
  for (const { index, read } of parameters) readers[index] = read;
  return { readers };
}

function asynchronousArguments(parameters: readonly Parameter[], length: number): CompiledParameters {
  const argumentsOf = async (payload: unknown, context: SwarmContext): Promise<unknown[]> => {
    const args = Array.from<unknown>({ length });
    await Promise.all(
      parameters.map(async ({ index, read, pipes, argument }) => {
        let value = await read(payload, context);
        for (const pipe of pipes) value = await (pipe.transform(value, argument) as unknown);
        args[index] = value;
      }),
    );
    return args;
  };
  return { argumentsOf };
}

function compileParameter(
  { index, kind, data, pipes: given = [], schema, factory }: DecoratedParameter,
  metatype: Type<unknown> | undefined,
  pipes: ParameterPipes,
  hostOf: HostFactory,
): Parameter {
  const own = pipes.resolve(given);
  const all = kind === 'context' ? own : pipes.shared.concat(own);
  // Nest also presents message payloads to pipes as 'body'.
  const type = kind === 'payload' ? 'body' : 'custom';
  return {
    index,
    read: kind === 'custom' ? customReader(factory, data, hostOf) : builtInReader(kind, data),
    pipes: all,
    isSynchronous: all.length === 0 && kind !== 'custom',
    argument: { metatype, type, data: data as string, schema: schema as never },
  };
}

function builtInReader(kind: DecoratedParameter['kind'], data: unknown): ParameterReader {
  switch (kind) {
    case 'payload':
      if (typeof data !== 'string' || data === '') return (payload) => payload;
      return (payload) => (payload as Record<string, unknown> | null | undefined)?.[data];
    case 'context':
      return (_payload, context) => context;
    default:
      return () => undefined;
  }
}

function customReader(
  factory: DecoratedParameter['factory'],
  data: unknown,
  hostOf: HostFactory,
): ParameterReader {
  return (payload, context) => factory?.(data, hostOf(payload, context));
}
