// Carries the request context (`propagate`) and the trace (`telemetry`) from a message's sender to its handler. Both
// are captured into the message's envelope when the application sends it, so they survive whatever happens to the
// message later: waiting for a save, forwarding, or a retry. A node that has neither option has no propagator,
// and uses `CALLERS_ONLY` for the messages that have a `ctx.caller` to pass on.
import { createPayloadCodec } from '../../common/payload/payload-codec.js';
import type { RefFactory } from '../../common/payload/payload.interface.js';
import type { StreamHandle, StreamObserver } from '../../kernel/streams/stream-observer.interface.js';
import type { HandlerWrapper, WrappedActivation } from '../../kernel/workers/handlers/hosted-type.js';
import { scopeStorage } from '../../kernel/workers/handlers/call-scope.js';
import { isThenable } from '../../common/runtime/thenables.js';
import type { Message } from '../../kernel/workers/mailbox/message.js';
import { Envelope, Header } from '../../protocol/envelope.js';
import type { ContextStorage } from './context-storage.interface.js';
import type { Failure, HandleTrace, MessageTracer, SendTrace, SentMessage } from './message-tracer.js';
import { RequestContext } from './request-context.js';
import type { SwarmTelemetry } from './swarm-telemetry.js';
import { type Audience, AUDIENCE_HEADERS } from '../../protocol/audience.js';

/** The module options that need a propagator. */
export interface PropagatorOptions {
  readonly propagate?: Readonly<Record<string, ContextStorage>> | undefined;
  readonly telemetry?: SwarmTelemetry | undefined;
}

/** The serialized caller and request context of a browser client's messages. */
export interface ClientIdentity {
  readonly caller: Uint8Array;
  readonly context: Uint8Array | undefined;
}

export class ContextPropagator implements HandlerWrapper {
  static readonly CALLERS_ONLY = new ContextPropagator(undefined, undefined);

  private constructor(
    private readonly context: RequestContext | undefined,
    private readonly tracer: MessageTracer | undefined,
    private readonly client?: ClientIdentity & { readonly audience: Audience; readonly isResent?: boolean },
  ) {}

  /** Returns a propagator, or `undefined` if the options give it nothing to do. */
  static create(
    { propagate = {}, telemetry }: PropagatorOptions,
    refs: RefFactory,
  ): ContextPropagator | undefined {
    if (Object.keys(propagate).length === 0 && !telemetry) return undefined;
    const context = new RequestContext(propagate, createPayloadCodec({ refs }));
    return new ContextPropagator(context, telemetry as MessageTracer | undefined);
  }

  /** Returns a propagator that sends a client's caller and request context instead of the current ones. */
  forClient(client: ClientIdentity, isResent = false): ContextPropagator {
    return new ContextPropagator(undefined, this.tracer, { ...client, audience: 'gateway', isResent });
  }

  /** Returns a propagator that sends this caller, with the current request context. */
  forUser(caller: Uint8Array): ContextPropagator {
    return new ContextPropagator(this.context, this.tracer, { caller, context: undefined, audience: 'user' });
  }

  /** See `RequestContext.capture`. */
  captureContext(): Uint8Array | undefined {
    return this.client?.context ?? this.context?.capture();
  }

  /**
   * Sends a call, cast, or group message. If `send` returns a promise, the trace lasts until it settles.
   *
   * @throws as `RequestContext.capture`, in which case nothing is sent
   */
  send<T>(message: SentMessage, send: (envelope: Envelope | undefined) => T): T {
    const trace = this.tracer?.sending(message);
    if (!trace) return send(this.envelopeFor(undefined));
    return observed(
      () => send(this.envelopeFor(trace)),
      (failure) => trace.end(failure),
    );
  }

  /** Like `send`, for a stream. The trace lasts until the stream ends or is canceled. */
  stream(
    message: SentMessage,
    observer: StreamObserver,
    open: (envelope: Envelope | undefined, observer: StreamObserver) => StreamHandle,
  ): StreamHandle {
    const trace = this.tracer?.sending(message);
    if (!trace) return open(this.envelopeFor(undefined), observer);
    try {
      const handle = open(this.envelopeFor(trace), {
        next: (value, weight) => observer.next(value, weight),
        error(thrown) {
          trace.end({ thrown });
          observer.error(thrown);
        },
        complete() {
          trace.end();
          observer.complete();
        },
      });
      return {
        taken: (weight) => handle.taken(weight),
        cancel() {
          handle.cancel();
          trace.end();
        },
      };
    } catch (thrown) {
      trace.end({ thrown });
      throw thrown;
    }
  }

  runHandler(message: Message, activation: WrappedActivation, handler: () => unknown): unknown {
    const captured = message.envelope?.headers.get(Header.context);
    const { context } = this;
    const run = captured && context ? () => context.restore(captured, handler) : handler;
    const trace = this.traceOf(message, activation);
    if (!trace) return run();
    const hasCaller =
      message.kind === 'call' && message.onReply((error) => trace.end(error && { thrown: error }));
    return observed(
      () => trace.run(run),
      (failure) => {
        trace.handlerEnded(failure);
        if (!hasCaller) trace.end(failure);
      },
    );
  }

  private envelopeFor(trace: SendTrace | undefined): Envelope | undefined {
    const captured = this.captureContext();
    const caller = (this.client ?? scopeStorage.getStore())?.caller;
    if (!captured && !caller && !trace?.header) return undefined;
    const headers = new Map<string, Uint8Array>();
    if (captured) headers.set(Header.context, captured);
    if (caller) headers.set(Header.caller, caller);
    if (this.client) headers.set(Header.audience, AUDIENCE_HEADERS[this.client.audience]);
    if (this.client?.isResent) headers.set(Header.resent, new Uint8Array(0));
    if (trace?.header) headers.set(Header.trace, trace.header);
    return new Envelope(null, headers);
  }

  /** Only a message from a traced sender is traced. Jobs would otherwise start a trace with each of their own messages. */
  private traceOf(message: Message, activation: WrappedActivation): HandleTrace | undefined {
    const header = message.envelope?.headers.get(Header.trace);
    if (!header) return undefined;
    const { definition, parts } = activation.hosted;
    return this.tracer?.handling(
      {
        operation: message.stream ? 'stream' : message.kind === 'call' ? 'call' : 'cast',
        worker: message.name,
        workerType: definition.type,
        pattern: message.pattern,
        node: parts.services.node,
        isRetry: message.attempt?.isRetry === true,
        isDurable: () => activation.durable !== undefined,
        queuedMs: parts.runtime.now() - message.since,
      },
      header,
    );
  }
}

/** Runs `work`, and calls `ended` when it has returned or thrown, or when its promise has settled. */
function observed<T>(work: () => T, ended: (failure?: Failure) => void): T {
  const succeed = <V>(value: V): V => {
    ended();
    return value;
  };
  const fail = (thrown: unknown): never => {
    ended({ thrown });
    throw thrown;
  };
  let result: T;
  try {
    result = work();
  } catch (thrown) {
    return fail(thrown);
  }
  // Return the derived promise, so that a rejection that nobody handles is still reported.
  return isThenable(result) ? (Promise.resolve(result).then(succeed, fail) as T) : succeed(result);
}
