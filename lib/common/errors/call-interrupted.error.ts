import { SwarmError } from './swarm.error.js';

/**
 * Thrown when a crash or a broken connection has interrupted a call. The call hasn't changed its worker, and never will,
 * so you can send it again. Its handler may have started, and had side effects such as calls to other workers.
 */
export class CallInterruptedError extends SwarmError {
  readonly code = 'ERR_SWARM_CALL_INTERRUPTED';
  override readonly expose = false;

  constructor(
    readonly workerName: string,
    readonly pattern: string,
    /** What has interrupted the call. */
    readonly reason: string,
  ) {
    super(
      `the call "${pattern}" to "${workerName}" was interrupted, and hasn't changed the worker, but its handler may have started; send it again if its side effects may be repeated. Its first attempt ended with: ${reason}`,
      503,
    );
  }
}
