import { SwarmError } from './swarm.error.js';

/**
 * Thrown into a task by `task.step()` once the step has used up its `attempts`. The failure is recorded, so every run
 * of the task gets the same error. Catch it to compensate. Otherwise, the task is deleted.
 */
export class StepFailedError extends SwarmError {
  readonly code = 'ERR_SWARM_STEP_FAILED';

  constructor(
    /** The step's name. */
    readonly step: string,
    /** The message of the last attempt's error. */
    readonly reason: string,
  ) {
    super(`the step "${step}" failed: ${reason}`, 500);
  }
}
