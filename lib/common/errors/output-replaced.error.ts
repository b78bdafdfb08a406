import { SwarmError } from './swarm.error.js';

/**
 * Thrown by `ref.follow()` if the output no longer continues the items that were delivered: it was opened again before
 * its end was read, or the worker has lost state. Discard the items, and follow it again.
 */
export class OutputReplacedError extends SwarmError {
  readonly code = 'ERR_SWARM_OUTPUT_REPLACED';

  constructor(
    readonly workerName: string,
    /** The output's property. */
    readonly output: string,
  ) {
    super(
      `the output "${output}" of "${workerName}" was replaced before its end was read; follow it again`,
      409,
    );
  }
}
