// Keeps a stored worker's row in line with its instance's background work. One with a timer or a subscription is in the group
// `RESIDENTS`, so sleep, failover, and restarts treat it like any member. A message's changes to that are saved with the message.
import type { HostedType } from './hosted-type.js';
import type { OwningActivation } from './owning-activation.interface.js';
import type { BackgroundWork } from './worker-services.interface.js';
import type { WorkerInstance } from './worker-instance.js';

/** Called when an instance has set or lost a timer or a subscription, or has first used its signal. */
export function backgroundWorkChanged(owner: OwningActivation, instance: WorkerInstance): void {
  const { definition, parts } = owner.hosted;
  if (definition.residents !== 'working' || instance.hasOtherWork) return;
  instance.hasOtherWork = true;
  // A handler may cancel its timer again, and a timer's callback may set the next one.
  parts.runtime.defer(() => {
    if (!owner.runsHandler) recordChangedWork(owner);
  });
}

/** Called when a message is about to be saved, or the worker has become idle. */
export function recordChangedWork(owner: OwningActivation): void {
  const { current, hosted } = owner;
  // A move, a restart, or a shutdown ends the work, but the worker's next instance will continue it.
  if (current.hasOtherWork && owner.hasStarted && !owner.isWindingDown && hosted.parts.mayRunTasks())
    recordWork(owner);
}

/** Called when an instance has started. Its class may have changed since the row was written. */
export function recordWork({ name, hosted, current }: OwningActivation): void {
  current.hasOtherWork &&= false;
  hosted.parts.services.groups.setBackgroundWork(name, workOf(current, hosted));
}

function workOf(instance: WorkerInstance, { definition, isStored }: HostedType): BackgroundWork {
  if (!isStored || !definition.residents) return 'none';
  if (definition.residents === 'all' || instance.timers?.size || instance.subscriptions) return 'resident';
  return instance.usesSignal ? 'awake' : 'none';
}
