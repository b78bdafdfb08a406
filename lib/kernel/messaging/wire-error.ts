// Converts swarm errors to and from their wire format, so that a caller gets the same error class wherever
// the worker runs.
import { types } from 'node:util';
import {
  AlreadyRegisteredError,
  CallCycleError,
  CallInterruptedError,
  CallTimeoutError,
  IdempotencyError,
  LinkOverloadedError,
  MailboxFullError,
  NoNodeAvailableError,
  NodeUnavailableError,
  OperationTimeoutError,
  PayloadTooLargeError,
  RemoteError,
  type RemoteFailure,
  ShuttingDownError,
  SwarmConfigurationError,
  SwarmError,
  UnknownPatternError,
  UnknownWorkerTypeError,
  UnserializableError,
  WorkerNotFoundError,
  WorkerStartError,
  WorkerTypeMismatchError,
} from '../../common/errors/index.js';
import { httpFieldsOf } from '../../common/errors/remote.error.js';
import { isErrorLike, messageOf, errorNameOf } from '../../common/errors/thrown.js';
import type { WireError } from '../../protocol/frame.js';
import type { RefFactory } from '../../common/payload/payload.interface.js';
import { ConflictLostError, NotHandledError } from '../workers/api/not-handled.error.js';
import { StoreError } from '../../stores/index.js';

/** The cause of a start that failed on another node because the store was unavailable. */
class RemoteStoreOutage extends RemoteError {}

type Details = Readonly<Record<string, unknown>>;

/**
 * Functions that rebuild an error from its details, keyed by error code. `fromWireError` then restores the
 * message.
 */
const FACTORIES: Readonly<
  Record<string, (details: Details, error: WireError, refs: RefFactory) => SwarmError>
> = {
  ERR_SWARM_ALREADY_REGISTERED: (d, _, refs) =>
    new AlreadyRegisteredError(refs.make(text(d['name']), text(d['type'])) as { name: string }),
  ERR_SWARM_NO_NODE_AVAILABLE: (_, { message }) => new NoNodeAvailableError(message),
  ERR_SWARM_WORKER_NOT_FOUND: (d) => new WorkerNotFoundError(text(d['workerName'])),
  ERR_SWARM_WORKER_START(d) {
    const Cause = d['isStoreOutage'] === true ? RemoteStoreOutage : RemoteError;
    return new WorkerStartError(text(d['workerName']), '', { cause: new Cause(failure(d['cause'])) });
  },
  ERR_SWARM_WORKER_TYPE_MISMATCH: (d) =>
    new WorkerTypeMismatchError(text(d['workerName']), text(d['expected']), text(d['actual'])),
  ERR_SWARM_UNKNOWN_WORKER_TYPE: (d) => new UnknownWorkerTypeError(text(d['workerType'])),
  ERR_SWARM_UNKNOWN_PATTERN: (d) => new UnknownPatternError(text(d['workerType']), text(d['pattern'])),
  ERR_SWARM_OPERATION_TIMEOUT: (d) => new OperationTimeoutError(text(d['operation']), Number(d['timeoutMs'])),
  ERR_SWARM_CALL_TIMEOUT: (d) => new CallTimeoutError(text(d['operation']), Number(d['timeoutMs'])),
  ERR_SWARM_CALL_CYCLE: ({ pattern, cycle }) =>
    new CallCycleError(
      text(pattern),
      (Array.isArray(cycle) ? cycle : []).map((one?: Details) => ({
        worker: text(one?.['worker']),
        handler: text(one?.['handler']),
      })),
    ),
  ERR_SWARM_CALL_INTERRUPTED: (d) =>
    new CallInterruptedError(text(d['workerName']), text(d['pattern']), text(d['reason'])),
  ERR_SWARM_REMOTE: (d) => new RemoteError(failure(d['remote']), { ...(d['fields'] as Details | undefined) }),
  ERR_SWARM_NODE_UNAVAILABLE(d, { isNotHandled }) {
    const Unknown = d['isConflict'] === true ? ConflictLostError : NodeUnavailableError;
    return new (isNotHandled ? NotHandledError : Unknown)(text(d['node']));
  },
  ERR_SWARM_MAILBOX_FULL: ({ workerName, limit, retryAfterMs }, { message }) =>
    // An error in an old call record lacks `retryAfterMs`.
    new MailboxFullError(
      text(workerName),
      Number(limit),
      message,
      typeof retryAfterMs === 'number' ? retryAfterMs : undefined,
    ),
  ERR_SWARM_LINK_OVERLOADED: (d) => new LinkOverloadedError(text(d['node'])),
  ERR_SWARM_PAYLOAD_TOO_LARGE: (d) =>
    new PayloadTooLargeError(text(d['what']), Number(d['bytes']), Number(d['maxBytes'])),
  ERR_SWARM_UNSERIALIZABLE: (d) => new UnserializableError(text(d['path']), text(d['reason'])),
  ERR_SWARM_CONFIGURATION: (d) =>
    new SwarmConfigurationError(Array.isArray(d['faults']) ? d['faults'].map(text) : []),
  ERR_SWARM_IDEMPOTENCY: (d) => new IdempotencyError(text(d['workerName']), text(d['idempotencyKey'])),
  ERR_SWARM_SHUTTING_DOWN: () => new ShuttingDownError(),
};

/**
 * Maximum length of the JSON payload of an exception thrown by `onWorkerStart`. A larger payload is omitted.
 */
const MAX_PAYLOAD_CHARACTERS = 256 * 1024;

/** Error properties that aren't sent, because they only make sense on the node that threw. */
const LOCAL_FIELDS = new Set(['name', 'code', 'status', 'statusCode', 'expose', 'ref']);

export function toWireError(error: SwarmError): WireError {
  const details: Record<string, unknown> = {};
  for (const [field, value] of Object.entries(error)) if (!LOCAL_FIELDS.has(field)) details[field] = value;
  if (error instanceof AlreadyRegisteredError) {
    const { name, type } = error.ref as { name: string; type?: string };
    Object.assign(details, { name, type: type ?? '' });
  }
  if (error instanceof RemoteError) details['fields'] = error.fields;
  if (error instanceof WorkerStartError) details['cause'] = failureOf(error.cause);
  if (isStoreOutage(error)) details['isStoreOutage'] = true;
  if (error instanceof ConflictLostError) details['isConflict'] = true;
  const { code, message } = error;
  return { code, message, details, ...(error instanceof NotHandledError && { isNotHandled: true }) };
}

/** Returns true if a lookup or a start failed only because the store was unavailable. */
export function isStoreOutage(error: unknown): boolean {
  if (!(error instanceof WorkerStartError || error instanceof NoNodeAvailableError)) return false;
  const { cause } = error;
  // A worker can throw anything, even a revoked proxy, for which `instanceof` throws.
  if (!types.isNativeError(cause)) return false;
  return cause instanceof RemoteStoreOutage || (cause instanceof StoreError && cause.failure === 'outage');
}

export function fromWireError(wire: WireError, refs: RefFactory): SwarmError {
  const { code, message, details } = wire;
  const create = FACTORIES[code];
  const error = create ? create(details ?? {}, wire, refs) : new RemoteError({ name: code, message });
  error.message = message;
  return error;
}

/**
 * Wraps a serialization error in a `SwarmError` unless it already is one. `root` names the value in the error
 * message.
 */
export function asSwarmError(error: unknown, root: string): SwarmError {
  return error instanceof SwarmError ? error : new UnserializableError(root, messageOf(error));
}

/** Describes an error thrown by `onWorkerStart`, even if reading its properties throws. */
function failureOf(cause: unknown): RemoteFailure {
  const message = messageOf(cause);
  try {
    if (cause instanceof RemoteError) return cause.remote;
    if (isErrorLike(cause)) return { name: errorNameOf(cause), message, ...httpResponseOf(cause) };
  } catch {
    // Fall back to just the message.
  }
  return { name: 'Error', message };
}

/**
 * Extracts an `HttpException`'s status and payload. The payload is converted through JSON, as in an HTTP
 * response from Nest. Otherwise, a function in the payload would prevent all of the error's details from
 * being serialized.
 */
function httpResponseOf(cause: object): Partial<RemoteFailure> {
  const { payload, ...fields } = httpFieldsOf(cause) ?? {};
  // Skip JSON for an error, which would become `{}`. The payload codec can serialize it.
  if (isErrorLike(payload)) return { ...fields, payload };
  const json = JSON.stringify(payload) as string | undefined;
  if (json === undefined || json.length > MAX_PAYLOAD_CHARACTERS) return fields;
  return { ...fields, payload: JSON.parse(json) as unknown };
}

function failure(value: unknown): RemoteFailure {
  const remote = (value ?? {}) as Partial<RemoteFailure>;
  return { ...remote, name: text(remote.name), message: text(remote.message) };
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : '';
}
