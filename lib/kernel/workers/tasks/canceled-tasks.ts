import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { TaskActor } from './task-scope.js';
import { cancellationWarning, type TaskSummary } from './task-summary.js';

/** Warns about the tasks that a worker's ending cancels. */
export function warnAboutCanceled(owner: OwningActivation, tasks: readonly TaskSummary[]): void {
  // A task that stops its own worker knows that it won't continue. A listener may cut off its retry or compensations.
  const actor = TaskActor.current(owner);
  const stopper = actor?.isInListener ? undefined : actor;
  const canceled = tasks.filter(({ task, key }) => task !== stopper?.task || key !== stopper.key);
  const { type } = owner.hosted.definition;
  const { logger, runtime, rollbackWarnings } = owner.hosted.parts;
  if (canceled.length > 0 && rollbackWarnings.allows(`${type}\n`, runtime.now()))
    logger.warn(cancellationWarning(type, owner.name, canceled));
}
