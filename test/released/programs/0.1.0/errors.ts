// Written against 0.1.0. Never changed: see the README of the folder above.
import {
  AlreadyRegisteredError,
  CallTimeoutError,
  type HolderRef,
  InvalidNameError,
  LinkOverloadedError,
  MailboxFullError,
  NodeUnavailableError,
  NoNodeAvailableError,
  NotStartedError,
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
  type WorkerRef,
  WorkerStartError,
  WorkerTypeMismatchError,
} from 'nestjs-swarm';
import type { Device } from './workers.js';

/** What a caller makes of an error, by its class. */
export async function handled(error: unknown): Promise<string> {
  if (error instanceof AlreadyRegisteredError) return taken(error.ref);
  if (error instanceof CallTimeoutError) return `${error.operation} ${error.timeoutMs.toFixed()}`;
  if (error instanceof OperationTimeoutError) return `${error.operation} ${error.timeoutMs.toFixed()}`;
  if (error instanceof InvalidNameError) return error.what;
  if (error instanceof LinkOverloadedError || error instanceof NodeUnavailableError) return error.node;
  if (error instanceof MailboxFullError) return `${error.workerName} ${error.limit.toFixed()}`;
  if (error instanceof PayloadTooLargeError)
    return `${error.what} ${(error.bytes - error.maxBytes).toFixed()}`;
  if (error instanceof RemoteError) return remote(error.remote);
  if (error instanceof SwarmConfigurationError) return error.faults.join('\n');
  if (error instanceof UnknownPatternError) return error.workerType + error.pattern;
  if (error instanceof UnknownWorkerTypeError) return error.workerType;
  if (error instanceof UnserializableError) return error.path + error.reason;
  if (error instanceof WorkerNotFoundError) return error.workerName;
  if (error instanceof WorkerStartError) return `${error.workerName} ${String(error.cause)}`;
  if (error instanceof WorkerTypeMismatchError) return error.workerName + error.expected + error.actual;
  if (error instanceof NoNodeAvailableError || error instanceof NotStartedError) return 'later';
  if (error instanceof ShuttingDownError) return 'elsewhere';
  return 'unknown';
}

/** The same by its code, and for an answer over HTTP. */
export function answered(error: SwarmError): { readonly status: number; readonly text: string } {
  if (error.code === 'ERR_SWARM_WORKER_NOT_FOUND') return { status: 404, text: error.message };
  return { status: error.status, text: error.expose ? error.message : error.statusCode.toFixed() };
}

async function taken(holder: HolderRef): Promise<string> {
  const ref: WorkerRef = holder;
  holder.cast('reset', 1);
  const { name, node, type, fence } = holder.toJSON();
  const answer: unknown = await holder.call('record', 1, { timeoutMs: 100 });
  return [
    ref.name,
    holder.name,
    holder.type,
    holder.node,
    holder.fence,
    name,
    node,
    type,
    fence,
    answer,
  ].join();
}

export function known(error: unknown): WorkerRef<Device> {
  return (error as AlreadyRegisteredError<WorkerRef<Device>>).ref;
}

function remote({ name, message, code, statusCode, payload, stack }: RemoteFailure): string {
  return [name, message, code, statusCode?.toFixed(), payload, stack?.length].join();
}

/** Those that a test of an application throws itself. */
export const thrown: SwarmError[] = [
  new AlreadyRegisteredError({ name: 'a' }),
  new CallTimeoutError('call', 100),
  new InvalidNameError('name', 'is empty'),
  new LinkOverloadedError('api-1@10.0.0.5:7946'),
  new MailboxFullError('a', 10),
  new NodeUnavailableError('api-1@10.0.0.5:7946'),
  new NoNodeAvailableError('no quorum'),
  new NotStartedError(),
  new OperationTimeoutError('register', 100),
  new PayloadTooLargeError('data', 2, 1),
  new RemoteError({ name: 'TypeError', message: 'x' }),
  new ShuttingDownError(),
  new SwarmConfigurationError(['x']),
  new UnknownPatternError('Device', 'x'),
  new UnknownWorkerTypeError('Device'),
  new UnserializableError('data.x', 'is a function'),
  new WorkerNotFoundError('a'),
  new WorkerStartError('a', 'x', { cause: new Error('x') }),
  new WorkerTypeMismatchError('a', 'Device', 'Lamp'),
];

/** What a log or a client of another language knows them by. */
export const codes = {
  alreadyRegistered: (error: AlreadyRegisteredError): 'ERR_SWARM_ALREADY_REGISTERED' => error.code,
  callTimeout: (error: CallTimeoutError): 'ERR_SWARM_CALL_TIMEOUT' => error.code,
  configuration: (error: SwarmConfigurationError): 'ERR_SWARM_CONFIGURATION' => error.code,
  invalidName: (error: InvalidNameError): 'ERR_SWARM_INVALID_NAME' => error.code,
  linkOverloaded: (error: LinkOverloadedError): 'ERR_SWARM_LINK_OVERLOADED' => error.code,
  mailboxFull: (error: MailboxFullError): 'ERR_SWARM_MAILBOX_FULL' => error.code,
  nodeUnavailable: (error: NodeUnavailableError): 'ERR_SWARM_NODE_UNAVAILABLE' => error.code,
  noNodeAvailable: (error: NoNodeAvailableError): 'ERR_SWARM_NO_NODE_AVAILABLE' => error.code,
  notStarted: (error: NotStartedError): 'ERR_SWARM_NOT_STARTED' => error.code,
  operationTimeout: (error: OperationTimeoutError): string => error.code,
  payloadTooLarge: (error: PayloadTooLargeError): 'ERR_SWARM_PAYLOAD_TOO_LARGE' => error.code,
  remote: (error: RemoteError): 'ERR_SWARM_REMOTE' => error.code,
  shuttingDown: (error: ShuttingDownError): 'ERR_SWARM_SHUTTING_DOWN' => error.code,
  unknownPattern: (error: UnknownPatternError): 'ERR_SWARM_UNKNOWN_PATTERN' => error.code,
  unknownWorkerType: (error: UnknownWorkerTypeError): 'ERR_SWARM_UNKNOWN_WORKER_TYPE' => error.code,
  unserializable: (error: UnserializableError): 'ERR_SWARM_UNSERIALIZABLE' => error.code,
  workerNotFound: (error: WorkerNotFoundError): 'ERR_SWARM_WORKER_NOT_FOUND' => error.code,
  workerStart: (error: WorkerStartError): 'ERR_SWARM_WORKER_START' => error.code,
  workerTypeMismatch: (error: WorkerTypeMismatchError): 'ERR_SWARM_WORKER_TYPE_MISMATCH' => error.code,
};

/** Their messages are not shown to the clients of an application. */
export function hidden(
  error:
    | LinkOverloadedError
    | NodeUnavailableError
    | NoNodeAvailableError
    | OperationTimeoutError
    | PayloadTooLargeError
    | WorkerStartError,
): false {
  return error.expose;
}
