// Turns a swarm error into an `HttpException` if it wraps a worker's `HttpException` or has a status below 500. Nest
// and exception filters then treat it as if a controller had thrown it. `instanceof` still works for the error's
// original class.
import { STATUS_CODES } from 'node:http';

/** The HTTP response that Nest sends for an `HttpException`. */
export interface HttpErrorResponse {
  readonly status: number;
  /**
   * The exception's first argument. An object is used as the response body, and a string as the body's
   * `message`.
   */
  readonly response: unknown;
  /** Set only if `response` is a string (Nest 12 and newer). */
  readonly errorCode?: string | undefined;
  /** The name of the exception's nearest built-in class, such as `ConflictException`. */
  readonly base?: string | undefined;
}

/**
 * Maps an error class's prototype to its variants, by the exception that each inherits from. `ORIGINAL_PROTOTYPES` is
 * the reverse map.
 */
const HTTP_PROTOTYPES = new WeakMap<object, Map<object, object>>();
const ORIGINAL_PROTOTYPES = new WeakMap<object, object>();
const CLIENT_ERRORS = new WeakSet<object>();
const isOrdinaryInstance = Function.prototype[Symbol.hasInstance];

/**
 * Nest's `HttpException.prototype`. `SwarmModule` sets it at runtime, because these errors are also used
 * without Nest, for example in the simulation.
 */
let httpException: object | undefined;
/** The prototypes of Nest's subclasses of `HttpException`, by their exported names, which survive minifying. */
const BUILT_INS = new Map<string | undefined, object>();

/**
 * Sets the classes that `becomeHttpException` uses.
 *
 * @param exported the exports of `@nestjs/common`
 */
export function setHttpExceptionClass(cls: { readonly prototype: object }, exported: object = {}): void {
  httpException = cls.prototype;
  for (const [name, value] of Object.entries(exported))
    if (typeof value === 'function' && isOrdinaryInstance.call(cls as never, value.prototype))
      BUILT_INS.set(name, value.prototype as object);
}

/** Returns the name of the built-in class that an `HttpException` is an instance of, if any. Its status doesn't count. */
export function builtInNameOf(thrown: unknown): string | undefined {
  for (const [name, prototype] of BUILT_INS) if (prototype.isPrototypeOf(thrown as object)) return name;
  return undefined;
}

/** Returns `RemoteFailure.base` for an exception with this name, or `undefined` if the name says the same. */
export function baseOf(thrown: object, name: string): string | undefined {
  const isNamesake = BUILT_INS.has(name) && httpException?.isPrototypeOf(thrown);
  const base = builtInNameOf(thrown) ?? (isNamesake ? 'HttpException' : undefined);
  return base === name ? undefined : base;
}

/**
 * Returns the HTTP response for an `HttpException`, or `undefined` for any other value. Uses duck typing,
 * because the handler may have loaded a different copy of Nest. May throw.
 *
 * The result of `becomeClientError` doesn't count. Its status describes the message that failed, so it would be wrong for
 * the caller of a worker that lets the error escape.
 */
export function httpResponseOf(thrown: unknown): HttpErrorResponse | undefined {
  if (typeof thrown !== 'object' || thrown === null || CLIENT_ERRORS.has(thrown)) return undefined;
  const { getStatus, getResponse, errorCode } = thrown as Readonly<Record<string, unknown>>;
  if (typeof getStatus !== 'function' || typeof getResponse !== 'function') return undefined;
  const status: unknown = getStatus.call(thrown);
  if (typeof status !== 'number') return undefined;
  const response: unknown = getResponse.call(thrown);
  return { status, response, ...(typeof errorCode === 'string' ? { errorCode } : {}) };
}

/** Turns `error` into an `HttpException` with the given response, preserving its class and fields. */
export function becomeHttpException(error: Error, { response, errorCode, base }: HttpErrorResponse): void {
  if (!httpException) return;
  // These properties are non-enumerable so that they aren't serialized or logged.
  Object.defineProperty(error, 'response', { value: response, configurable: true, writable: true });
  if (errorCode !== undefined) Object.defineProperty(error, 'errorCode', { value: errorCode });
  CLIENT_ERRORS.delete(error);
  inheritFrom(error, BUILT_INS.get(base) ?? httpException);
}

/** Makes `error` inherit from the prototype of one of Nest's exceptions, and keeps its own class's members. */
export function inheritFrom(error: Error, base: object): void {
  const current = Object.getPrototypeOf(error) as object;
  const original = ORIGINAL_PROTOTYPES.get(current) ?? current;
  Object.setPrototypeOf(error, httpPrototypeOf(original, base));
}

/** Turns one of the swarm's own errors into an `HttpException`, with its message or, if that isn't exposed, its status text. */
export function becomeClientError(
  error: Error & { readonly status: number; readonly expose: boolean },
): void {
  if (!httpException) return;
  CLIENT_ERRORS.add(error);
  // Subclasses set `expose` later, and an error from another node gets its message later.
  const get = (): string | undefined => (error.expose ? error.message : STATUS_CODES[error.status]);
  Object.defineProperty(error, 'response', { get, configurable: true });
  Object.setPrototypeOf(error, httpPrototypeOf(Object.getPrototypeOf(error) as object, httpException));
}

/** Makes the copy of an error count as the result of `becomeClientError` if the original does. */
export function copyHttpRole(original: Error, copy: Error): void {
  if (CLIENT_ERRORS.has(original)) CLIENT_ERRORS.add(copy);
}

/** Like `value instanceof cls`, but also works for errors converted by `becomeHttpException`. */
export function isInstanceOf(cls: { readonly prototype: object }, value: unknown): boolean {
  if (isOrdinaryInstance.call(cls as never, value)) return true;
  if (typeof value !== 'object' || value === null) return false;
  const original = ORIGINAL_PROTOTYPES.get(Object.getPrototypeOf(value) as object);
  return original === cls.prototype || isOrdinaryInstance.call(cls as never, original);
}

/** Returns a prototype that inherits from `base` and has all the members of the error's class hierarchy. */
function httpPrototypeOf(original: object, base: object): object {
  const variants = HTTP_PROTOTYPES.get(original) ?? new Map<object, object>();
  const known = variants.get(base);
  if (known) return known;
  const members: PropertyDescriptorMap[] = [];
  for (let at = original; at !== Error.prototype; at = Object.getPrototypeOf(at) as object)
    members.unshift(Object.getOwnPropertyDescriptors(at) as PropertyDescriptorMap);
  const form = Object.create(base, Object.assign({}, ...members) as PropertyDescriptorMap) as object;
  HTTP_PROTOTYPES.set(original, variants.set(base, form));
  ORIGINAL_PROTOTYPES.set(form, original);
  return form;
}
