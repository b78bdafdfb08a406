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
}

/**
 * Maps an error class's prototype to its variant that inherits from `HttpException`. `ORIGINAL_PROTOTYPES` is
 * the reverse map.
 */
const HTTP_PROTOTYPES = new WeakMap<object, object>();
const ORIGINAL_PROTOTYPES = new WeakMap<object, object>();
const CLIENT_ERRORS = new WeakSet<object>();
const isOrdinaryInstance = Function.prototype[Symbol.hasInstance];

/**
 * Nest's `HttpException.prototype`. `SwarmModule` sets it at runtime, because these errors are also used
 * without Nest, for example in the simulation.
 */
let httpException: object | undefined;

/** Sets the `HttpException` class that `becomeHttpException` uses. */
export function setHttpExceptionClass(cls: { readonly prototype: object }): void {
  httpException = cls.prototype;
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
export function becomeHttpException(error: Error, { response, errorCode }: HttpErrorResponse): void {
  if (!httpException) return;
  // These properties are non-enumerable so that they aren't serialized or logged.
  Object.defineProperty(error, 'response', { value: response, configurable: true, writable: true });
  if (errorCode !== undefined) Object.defineProperty(error, 'errorCode', { value: errorCode });
  if (CLIENT_ERRORS.delete(error)) return;
  Object.setPrototypeOf(error, httpPrototypeOf(Object.getPrototypeOf(error) as object, httpException));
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

/** Like `value instanceof cls`, but also works for errors converted by `becomeHttpException`. */
export function isInstanceOf(cls: { readonly prototype: object }, value: unknown): boolean {
  if (isOrdinaryInstance.call(cls as never, value)) return true;
  if (typeof value !== 'object' || value === null) return false;
  const original = ORIGINAL_PROTOTYPES.get(Object.getPrototypeOf(value) as object);
  return original === cls.prototype || isOrdinaryInstance.call(cls as never, original);
}

/** Returns a prototype that inherits from `base` and has all the members of the error's class hierarchy. */
function httpPrototypeOf(original: object, base: object): object {
  const known = HTTP_PROTOTYPES.get(original);
  if (known) return known;
  const members: PropertyDescriptorMap[] = [];
  for (let at = original; at !== Error.prototype; at = Object.getPrototypeOf(at) as object)
    members.unshift(Object.getOwnPropertyDescriptors(at) as PropertyDescriptorMap);
  const form = Object.create(base, Object.assign({}, ...members) as PropertyDescriptorMap) as object;
  HTTP_PROTOTYPES.set(original, form);
  ORIGINAL_PROTOTYPES.set(form, original);
  return form;
}
