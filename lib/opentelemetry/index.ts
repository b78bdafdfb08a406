import type { SwarmTelemetry } from '../nest/context/swarm-telemetry.js';
import { OpenTelemetryTracer } from './open-telemetry-tracer.js';

export { SwarmTelemetry } from '../nest/context/swarm-telemetry.js';

/**
 * Traces calls, casts, streams, and group messages with OpenTelemetry. Pass the result as the module's `telemetry`
 * option on every node.
 *
 * It uses the globally registered tracer provider, context manager, and propagator, and records nothing until
 * the application registers an SDK. If a message's trace context exceeds 7 KiB, its baggage is dropped. An error in a
 * sampler or span processor doesn't fail the message, and goes to OpenTelemetry's diagnostic logger.
 *
 * Client and server spans have names such as `Order/place`. Producer spans add `cast` or `publish` in front, and consumer spans
 * add `process`. If the sender doesn't know the worker's type, as with groups, its span's name has only the pattern. A
 * `multiCall` has one client span, with a server span for each member.
 *
 * A failed span has the status `ERROR`. Spans have these attributes:
 *
 * - `rpc.system.name`, `messaging.system.name`: `nestjs-swarm`.
 * - `rpc.method`, `messaging.destination.name`: the worker type and the pattern, such as `Order/place`. If a call's pattern
 *   has no handler, `rpc.method` is `_OTHER`, and `rpc.method_original` has the value.
 * - `messaging.operation.name`: `cast`, `publish`, or `process`.
 * - `messaging.operation.type`: `send` or `process`.
 * - `nestjs_swarm.worker.name`, `nestjs_swarm.worker.type`: the worker.
 * - `nestjs_swarm.group.name`: the group of a `publish` or `multiCall`.
 * - `nestjs_swarm.node.id`: the worker's node, on server and consumer spans.
 * - `nestjs_swarm.call.retried`: `true` on the server span of a retry whose earlier attempt may have run.
 * - `error.type`: the error's name, such as `CallTimeoutError`. If the handler threw, it's the original error's name.
 *
 * @example
 * SwarmModule.forRoot({ telemetry: openTelemetry() });
 */
export function openTelemetry(): SwarmTelemetry {
  return new OpenTelemetryTracer();
}
