import { SwarmError } from './swarm.error.js';

/**
 * Thrown when you use the swarm before the node has started, for example in a constructor or `onModuleInit`.
 * In a hybrid application, the calls and streams of a controller's message handlers wait for the start instead.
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
