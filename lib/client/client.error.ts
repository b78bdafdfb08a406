import type { Failure } from './protocol.js';

/** The error of a failed request. It contains what an HTTP client would get from a controller. */
export class SwarmClientError extends Error {
  override readonly name = 'SwarmClientError';
  /** The HTTP status. */
  readonly status: number;
  /** The code of a swarm error, or the `errorCode` of an `HttpException`. */
  readonly code: string | undefined;
  /** The response body of the `HttpException` that the worker or the ticket route threw. */
  readonly body: unknown;

  constructor({ message, status, code, body }: Failure) {
    super(message);
    this.status = status;
    this.code = code;
    this.body = body;
  }
}
