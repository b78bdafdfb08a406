import { SwarmError } from './swarm.error.js';

/** Thrown when the name is registered to a different worker type than the one you asked for. */
export class WorkerTypeMismatchError extends SwarmError {
  readonly code = 'ERR_SWARM_WORKER_TYPE_MISMATCH';

  constructor(
    readonly workerName: string,
    readonly expected: string,
    readonly actual: string,
  ) {
    super(
      `"${workerName}" is a ${actual}, not a ${expected}. If you renamed its class, keep the old type with @SwarmWorker({ type: '${actual}' })`,
      409,
    );
  }
}
