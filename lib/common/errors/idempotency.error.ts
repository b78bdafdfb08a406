import { SwarmError } from './swarm.error.js';

/**
 * Thrown when a call repeats an `idempotencyKey`, but can't get the first call's reply. The handler didn't run.
 * The message gives one of these reasons:
 *
 * - The worker has seen the key with another handler or payload. Use a new key for each distinct request.
 * - The first call was applied, but its reply was evicted at `idempotency.maxBytes`. Don't send it with a new key.
 */
export class IdempotencyError extends SwarmError {
  readonly code = 'ERR_SWARM_IDEMPOTENCY';

  constructor(
    readonly workerName: string,
    readonly idempotencyKey: string,
    reason = `the idempotency key ${JSON.stringify(idempotencyKey)} was already used for "${workerName}" with another handler or payload; use a new key for a new request`,
  ) {
    super(reason, 422);
  }
}
