import type { PipeTransform, Type } from '@nestjs/common';
import {
  CUSTOM_ROUTE_ARGS_METADATA,
  PARAMTYPES_METADATA,
  ROUTE_ARGS_METADATA,
} from '@nestjs/common/constants.js';
import { MetadataScanner } from '@nestjs/core';
import { PATTERN_HANDLER_METADATA, PATTERN_METADATA } from '@nestjs/microservices/constants.js';
import { PatternHandler } from '@nestjs/microservices/enums/pattern-handler.enum.js';
import { RpcParamtype } from '@nestjs/microservices/enums/rpc-paramtype.enum.js';

// Reads the metadata that Nest's decorators put on methods and parameters. Nest has no public API for this.

/** The metadata from a method's `@MessagePattern` or `@EventPattern` decorator. */
export interface HandlerPatterns {
  /** `undefined` if the decorator has no argument. */
  readonly patterns: readonly unknown[] | undefined;
  readonly accepts: 'message' | 'event';
}

/** Returns a method's patterns, or `undefined` if it has neither `@MessagePattern` nor `@EventPattern`. */
export function handlerPatterns(method: object): HandlerPatterns | undefined {
  const patterns = Reflect.getMetadata(PATTERN_METADATA, method) as unknown[] | undefined;
  if (patterns === undefined) return undefined;
  const isEvent = Reflect.getMetadata(PATTERN_HANDLER_METADATA, method) === PatternHandler.EVENT;
  const isOmitted = patterns.length === 1 && patterns[0] === undefined;
  return { patterns: isOmitted ? undefined : patterns, accepts: isEvent ? 'event' : 'message' };
}

/** Returns true if a class has a method with `@MessagePattern` or `@EventPattern`. */
export function hasHandlers({ prototype }: { readonly prototype: object }): boolean {
  return new MetadataScanner()
    .getAllMethodNames(prototype)
    .some((name) => handlerPatterns(Reflect.get(prototype, name) as object));
}

/**
 * A handler parameter decorated with `@Payload`, `@Ctx`, or a custom decorator from `createParamDecorator`.
 */
export interface DecoratedParameter {
  readonly index: number;
  /** `'other'` means a decorator that doesn't apply to messages, such as `@Query`. */
  readonly kind: 'payload' | 'context' | 'custom' | 'other';
  /** The decorator's argument, such as a field name. */
  readonly data?: unknown;
  readonly pipes?: ReadonlyArray<PipeTransform | Type<PipeTransform>> | undefined;
  /** The schema for validation pipes (Nest 12 and later). */
  readonly schema?: unknown;
  /** The function passed to `createParamDecorator`. Set only for custom decorators. */
  readonly factory?: ((data: unknown, context: unknown) => unknown) | undefined;
}

const KINDS: Readonly<Record<string, DecoratedParameter['kind']>> = {
  [RpcParamtype.PAYLOAD]: 'payload',
  [RpcParamtype.CONTEXT]: 'context',
};

/** Returns a method's decorated parameters, in no particular order. */
export function decoratedParameters(cls: Type<object>, method: string): DecoratedParameter[] {
  const metadata = Reflect.getMetadata(ROUTE_ARGS_METADATA, cls, method) as
    | Record<string, Omit<DecoratedParameter, 'kind'>>
    | undefined;
  // Keys have the form `<kind>:<index>`, such as `3:0`.
  return Object.entries(metadata ?? {}).map(([key, { index, data, pipes, schema, factory }]) => {
    const isCustom = key.includes(CUSTOM_ROUTE_ARGS_METADATA);
    const kind = isCustom ? 'custom' : (KINDS[key.split(':')[0]!] ?? 'other');
    return { index, kind, data, pipes, schema, factory };
  });
}

/** Returns the parameter types that the compiler emitted for a decorated method. */
export function parameterTypes(cls: Type<object>, method: string): ReadonlyArray<Type<unknown>> {
  const types = Reflect.getMetadata(PARAMTYPES_METADATA, cls.prototype as object, method) as
    | Array<Type<unknown>>
    | undefined;
  return types ?? [];
}
