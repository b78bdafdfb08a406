import { NodeUnavailableError } from '../../../common/errors/index.js';
import type { OwningActivation } from './owning-activation.interface.js';

/** Returns the error for a handler that was running when a rollback made its instance unusable. */
export function rollbackDependencyError({ name, hosted }: OwningActivation): NodeUnavailableError {
  return new NodeUnavailableError(
    hosted.parts.services.node,
    `a rollback may have discarded some of this handler's changes to "${name}", so the worker is restarting; try again`,
  );
}

/** Returns the error for a handler that was running when other code caused a rollback to the latest revision. */
export function lostChangesError({ name, hosted }: OwningActivation): NodeUnavailableError {
  return new NodeUnavailableError(
    hosted.parts.services.node,
    `a rollback may have discarded some of this handler's changes to "${name}", because its state couldn't be serialized while the handler was running`,
  );
}
