// What the library reports to a tracing system. The implementation is in `opentelemetry/`, which the main entry point
// never loads.
import { SwarmTelemetry } from './swarm-telemetry.js';

/** The size limit of `SendTrace.header`. With the request context, it must fit in an envelope. */
export const MAX_TRACE_BYTES = 7 * 1024;

/** A message that this node is about to send. */
export interface SentMessage {
  readonly operation: 'call' | 'stream' | 'multiCall' | 'cast' | 'publish';
  /** The name of the worker or, for `multiCall` and `publish`, the group. */
  readonly target: string;
  readonly pattern: string;
  /** Returns the worker's type if it's known. A sleeping worker's type may be unknown until the worker wakes. */
  workerType(): string | undefined;
}

/** A message whose handler is about to run on this node. */
export interface HandledMessage {
  readonly operation: 'call' | 'stream' | 'cast';
  readonly worker: string;
  readonly workerType: string;
  readonly pattern: string;
  readonly node: string;
  /** True if the outcome of an earlier attempt is unknown. */
  readonly isRetry: boolean;
  /** The time that the message has spent in this node's mailbox. */
  readonly queuedMs: number;
  /** True if the reply waits for a save. A worker without state fields gets state with its first reminder. */
  isDurable(): boolean;
}

/** What an operation threw. The value is wrapped because it can be `undefined`. */
export interface Failure {
  readonly thrown: unknown;
}

/** The sender's part of a message's trace. */
export interface SendTrace {
  /** Links the receiver's spans to the sender's. `undefined` if the receiver must not trace the message. */
  readonly header: Uint8Array | undefined;
  /** Called when the sender has the outcome. Only the first call has any effect. */
  end(failure?: Failure): void;
}

/** The receiver's part of a message's trace. Each method is called once, and `end` may precede `handlerEnded`. */
export interface HandleTrace {
  /** Runs the handler, so that the spans it starts belong to this trace. */
  run(handler: () => unknown): unknown;
  handlerEnded(failure?: Failure): void;
  /** Called when the reply is sent. If no caller is waiting, called after `handlerEnded`. */
  end(failure?: Failure): void;
}

/** Traces messages. A failure of the tracing system must not fail a message, so no method throws its errors. */
export abstract class MessageTracer extends SwarmTelemetry {
  /** Called in the sender's async context. Returns `undefined` if the message isn't traced. */
  abstract sending(message: SentMessage): SendTrace | undefined;
  /** @param header the sender's `SendTrace.header` */
  abstract handling(message: HandledMessage, header: Uint8Array): HandleTrace | undefined;
  /** Runs the library's own work, so that instrumented clients create no spans for it. */
  abstract untraced<T>(work: () => T): T;
}
