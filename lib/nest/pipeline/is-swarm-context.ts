import type { ArgumentsHost } from '@nestjs/common';
import { SwarmContext } from '../../kernel/workers/api/swarm-context.js';

/**
 * Returns true if a guard, interceptor, or filter is running for a worker message, as opposed to an HTTP
 * request or a microservice's message. It works with either `contextType`.
 *
 * For a worker message, `host.switchToRpc().getData()` returns the payload, and
 * `host.switchToRpc().getContext()` returns the `SwarmContext`.
 */
export function isSwarmContext(host: ArgumentsHost): boolean {
  const type = host.getType<string>();
  return type === 'swarm' || (type === 'rpc' && host.getArgByIndex(1) instanceof SwarmContext);
}
