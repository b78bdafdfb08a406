// The envelope header that continues a trace. It's a JSON object of the fields that the application's propagator
// would put in HTTP headers, such as `traceparent` and `baggage`.
import { Buffer } from 'node:buffer';
import { type Context, context as contexts, diag, propagation, ROOT_CONTEXT } from '@opentelemetry/api';
import { MAX_TRACE_BYTES } from '../nest/context/message-tracer.js';

/** Returns `undefined` if the propagator has nothing to send, for example because tracing is suppressed. */
export function encodeTraceHeader(context: Context): Uint8Array | undefined {
  const header = injected(context);
  if (!header || header.length <= MAX_TRACE_BYTES) return header;
  // Baggage can come from an HTTP client, so its size must not fail the message.
  diag.warn(`nestjs-swarm dropped a message's baggage: the trace context exceeds ${MAX_TRACE_BYTES} bytes`);
  const reduced = injected(propagation.deleteBaggage(context));
  return reduced && reduced.length <= MAX_TRACE_BYTES ? reduced : undefined;
}

/** @throws SyntaxError if the header is malformed */
export function decodeTraceHeader(header: Uint8Array): Context {
  return propagation.extract(ROOT_CONTEXT, JSON.parse(Buffer.from(header).toString()));
}

function injected(context: Context): Uint8Array | undefined {
  const fields = {};
  // Sentry's propagator only injects the active context. Without a context manager, `with` doesn't activate it.
  contexts.with(context, () => {
    const active = contexts.active();
    propagation.inject(active === ROOT_CONTEXT ? context : active, fields);
  });
  return Object.keys(fields).length > 0 ? Buffer.from(JSON.stringify(fields)) : undefined;
}
