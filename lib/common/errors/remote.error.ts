import { baseOf, becomeHttpException, type HttpErrorResponse, httpResponseOf } from './http-exception.js';
import { becomeRpcException, RPC_EXCEPTION } from './rpc-exception.js';
import { isExposed, SwarmError } from './swarm.error.js';
import { errorNameOf } from './thrown.js';

/**
 * The HTTP statuses that `RemoteError` preserves when a handler throws a swarm error, by error code. The
 * caller looks up the status by code, because nodes of every version send the code. Sending `statusCode`
 * instead would turn the error into an `HttpException`.
 */
const TRANSIENT_STATUSES: ReadonlyMap<unknown, number> = new Map([
  ['ERR_SWARM_CALL_TIMEOUT', 504],
  ['ERR_SWARM_OPERATION_TIMEOUT', 504],
  ['ERR_SWARM_CALL_CYCLE', 503],
  ['ERR_SWARM_CALL_INTERRUPTED', 503],
  ['ERR_SWARM_LINK_OVERLOADED', 503],
  ['ERR_SWARM_NODE_UNAVAILABLE', 503],
  ['ERR_SWARM_NOT_STARTED', 503],
  ['ERR_SWARM_NO_NODE_AVAILABLE', 503],
  ['ERR_SWARM_SHUTTING_DOWN', 503],
  ['ERR_SWARM_UNKNOWN_WORKER_TYPE', 503],
  ['ERR_SWARM_WORKER_START', 503],
]);

/**
 * The serializable properties of an error thrown by a handler. For an `RpcException` or `HttpException`,
 * `payload` is the constructor's argument.
 */
export interface RemoteFailure {
  readonly name: string;
  readonly message: string;
  /** For a subclass of one of Nest's exceptions, the name of that built-in class, such as `ConflictException`. */
  readonly base?: string;
  readonly code?: string | number;
  /** The HTTP status. Set only for an `HttpException`. */
  readonly statusCode?: number;
  readonly payload?: unknown;
  /** The `errorCode` option of an `HttpException` (Nest 12 and later). */
  readonly errorCode?: string;
  /** The stack trace. Set only if the handler's node runs with `debug: true`. */
  readonly stack?: string;
}

/** Returns the HTTP response for a failure, or `undefined` if the handler didn't throw an `HttpException`. */
export function httpResponseOfFailure(remote: RemoteFailure): HttpErrorResponse | undefined {
  const { statusCode: status, message, errorCode, base = remote.name } = remote;
  if (status === undefined) return undefined;
  // `payload` is absent if it couldn't be serialized, which is different from being `undefined`.
  return { status, response: 'payload' in remote ? remote.payload : message, errorCode, base };
}

/**
 * Returns the `HttpException` fields to send to the caller, or `undefined` for any other error. May throw.
 */
export function httpFieldsOf(
  thrown: unknown,
): Pick<RemoteFailure, 'statusCode' | 'payload' | 'errorCode' | 'base'> | undefined {
  const answer = httpResponseOf(thrown);
  if (!answer) return undefined;
  const { status: statusCode, response: payload, errorCode } = answer;
  const base = baseOf(thrown as object, errorNameOf(thrown as object));
  return { statusCode, payload, ...(base && { base }), ...(errorCode === undefined ? {} : { errorCode }) };
}

/**
 * Thrown to the caller when a worker's handler throws. `remote` and `fields` describe the original error.
 *
 * The HTTP status depends on what the handler threw:
 *
 * - For an `HttpException`, this error is also an `HttpException` with the same response, and an instance of
 *   the nearest built-in class, such as `ConflictException`. Nest and your
 *   exception filters treat it as if a controller had thrown it.
 * - For a swarm error with status 503 or 504, such as a timeout in a nested call, the status is preserved so
 *   that clients know to retry.
 * - For anything else, the status is 500.
 *
 * In the last two cases, the error message isn't sent to HTTP clients.
 *
 * For an `RpcException`, this error is also an `RpcException`, so a `ClientProxy` receives it as from a controller.
 */
export class RemoteError extends SwarmError {
  readonly code = 'ERR_SWARM_REMOTE';
  override readonly expose: boolean;

  /**
   * The original error's own primitive fields, such as `{ balance: 5 }`: up to 32, without strings of more than 4,000
   * characters. They aren't part of this error's JSON, so they don't reach HTTP clients or browsers unless you send them.
   */
  declare readonly fields: Readonly<Record<string, unknown>>;

  constructor(
    readonly remote: RemoteFailure,
    fields: RemoteError['fields'] = {},
  ) {
    super(remote.message, remote.statusCode ?? TRANSIENT_STATUSES.get(remote.code) ?? 500);
    Object.defineProperty(this, 'fields', { value: fields });
    // A swarm error's message may contain a node ID, so only an `HttpException` is exposed.
    this.expose = remote.statusCode !== undefined && isExposed(remote.statusCode);
    const answer = httpResponseOfFailure(remote);
    if (answer) becomeHttpException(this, answer);
    else if ((remote.base ?? remote.name) === RPC_EXCEPTION)
      becomeRpcException(this, 'payload' in remote ? remote.payload : remote.message);
  }
}
