import { SwarmConfigurationError, type SwarmError } from '../../../common/errors/index.js';
import type { CallAttempt } from '../../../protocol/call-attempt.js';
import { NotHandledError } from '../api/not-handled.error.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

/**
 * Returns the error for an attempt whose handler may change the state, but which the worker can't record. Returns
 * `undefined` if it can.
 */
export function attemptRefusal(
  { name, hosted }: OwningActivation,
  attempt: CallAttempt,
): SwarmError | undefined {
  const { definition, isDurable, parts } = hosted;
  if (isDurable && definition.concurrency === 1 && !attempt.isReadOnly) return undefined;
  // The call was meant for a node with another version of the class. Its sender decides again.
  if (attempt.key === undefined)
    return new NotHandledError(parts.services.node, `"${name}" can't record this call on this node`);
  const fault = isDurable
    ? `${definition.type} has concurrency ${definition.concurrency}, so a save could include half of a call; set it to 1`
    : `${definition.type} doesn't save its state, so a crash would lose its keys; use register() and durability 'backup' or 'store'`;
  return new SwarmConfigurationError([fault], `"${name}" doesn't accept an idempotencyKey`);
}
