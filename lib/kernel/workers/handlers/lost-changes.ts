import { NodeUnavailableError } from '../../../common/errors/index.js';
import type { CallScope } from './call-scope.js';
import type { OwningActivation } from './owning-activation.interface.js';

/** Returns the error for a handler that has returned, if a rollback may have discarded its changes without telling it. */
export function lostChangesError(
  owner: OwningActivation,
  scope: CallScope,
): NodeUnavailableError | undefined {
  const { name, hosted, fields } = owner;
  if (!fields || (!fields.awaitsRestart && fields.rollbacks === scope.rollbacks)) return undefined;
  const detail = fields.awaitsRestart
    ? 'so the worker is restarting; try again'
    : "because its state couldn't be serialized while the handler was running";
  return new NodeUnavailableError(
    hosted.parts.services.node,
    `a rollback may have discarded some of this handler's changes to "${name}", ${detail}`,
  );
}
