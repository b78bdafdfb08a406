import { becomeClientError, isInstanceOf } from './http-exception.js';

/**
 * The base class of all errors thrown by nestjs-swarm. Check `code` in your programs: it's stable, whereas
 * `message` may change.
 *
 * If the error isn't caught, Nest responds with the HTTP status in `status`, and includes `message` only if
 * `expose` is true. `expose` is false for messages that could reveal a node ID or an internal error.
 *
 * An error with a status below 500 is also an `HttpException`, so Nest doesn't log it.
 */
export abstract class SwarmError extends Error {
  abstract readonly code: string;
  readonly status: number;
  readonly statusCode: number;
  readonly expose: boolean;

  static {
    // `defineProperty` hides the method from the type system, so `instanceof` narrows types as usual.
    Object.defineProperty(this, Symbol.hasInstance, {
      value(this: typeof SwarmError, value: unknown) {
        return isInstanceOf(this, value);
      },
    });
  }

  protected constructor(message: string, status: number, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    this.status = status;
    this.statusCode = status;
    this.expose = isExposed(status);
    if (status < 500) becomeClientError(this);
  }
}

/** True if an error with this status shows its message to HTTP clients by default. */
export function isExposed(status: number): boolean {
  return status < 500 || status === 503 || status === 504;
}
