import { SwarmError } from './swarm.error.js';

/**
 * Thrown when no node can currently host the worker, for example because there are too few nodes for its
 * quorum.
 */
export class NoNodeAvailableError extends SwarmError {
  readonly code = 'ERR_SWARM_NO_NODE_AVAILABLE';
  override readonly expose = false;

  constructor(message: string, options?: ErrorOptions) {
    super(message, 503, options);
  }
}
