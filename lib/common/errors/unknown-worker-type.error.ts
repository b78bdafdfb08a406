import { SwarmError } from './swarm.error.js';

/**
 * Thrown when no running node provides the worker type. Usually, the class is missing from a module's
 * `providers`, or no node has the `labels` that it requires.
 */
export class UnknownWorkerTypeError extends SwarmError {
  readonly code = 'ERR_SWARM_UNKNOWN_WORKER_TYPE';

  constructor(readonly workerType: string) {
    super(
      `no running node provides the worker type "${workerType}": add the class to a module's providers, and if it requires labels, set them in node.labels. If you renamed the class, keep the old type with @SwarmWorker({ type: '${workerType}' })`,
      503,
    );
  }
}
