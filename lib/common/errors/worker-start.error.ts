import {
  becomeHttpException,
  builtInNameOf,
  type HttpErrorResponse,
  httpResponseOf,
} from './http-exception.js';
import { httpResponseOfFailure, RemoteError } from './remote.error.js';
import { SwarmError } from './swarm.error.js';

/**
 * Thrown when a worker's constructor or `onWorkerStart` throws. The name is left unregistered, and `cause` is
 * the original error. If the cause is an `HttpException`, so is this error, with the same response (see
 * `RemoteError`).
 *
 * It's also thrown, without a `cause`, if the worker's node is out of memory.
 */
export class WorkerStartError extends SwarmError {
  readonly code = 'ERR_SWARM_WORKER_START';
  override readonly expose = false;

  constructor(
    readonly workerName: string,
    reason: string,
    options?: ErrorOptions,
  ) {
    const answer = responseOfCause(options?.cause);
    super(`"${workerName}" failed to start: ${reason}`, answer?.status ?? 503, options);
    if (answer) becomeHttpException(this, answer);
  }
}

/**
 * Returns the HTTP response for the original error, if it has one. Never throws, even if inspecting the error
 * does.
 */
function responseOfCause(cause: unknown): HttpErrorResponse | undefined {
  try {
    if (cause instanceof RemoteError) return httpResponseOfFailure(cause.remote);
    const response = httpResponseOf(cause);
    return response && { ...response, base: builtInNameOf(cause) };
  } catch {
    return undefined;
  }
}
