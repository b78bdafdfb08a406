import { SwarmError } from './swarm.error.js';

/**
 * Thrown when you use the swarm before the node has started, for example in a constructor or `onModuleInit`.
 * In an HTTP application with message handlers (a hybrid application), calls and streams wait for the start instead,
 * but only until their timeout if they come from the bootstrap.
 */
export class NotStartedError extends SwarmError {
  readonly code = 'ERR_SWARM_NOT_STARTED';

  constructor() {
    super(
      'the swarm has not started yet: use it in onApplicationBootstrap or after app.listen() or app.init(), not in a constructor or onModuleInit',
      503,
    );
  }
}
