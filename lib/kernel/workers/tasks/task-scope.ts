// Keeps a task away from its worker's state, except in `update` and `withState`. The check follows the async context,
// so it also covers the task's timers and listeners, and a step that outlives its run.
import type { WorkerContext } from '../api/worker-context.js';
import { placeOf } from '../api/worker-definition.interface.js';
import { type ActingWorker, CallScope, scopeStorage } from '../handlers/call-scope.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { Effect } from '../leases/stale-activation.js';
import type { SendCast } from '../state/held-cast.js';

/** Stands in for the activation in the scopes of a task's code. Such a scope is only running during an update. */
export class TaskActor implements ActingWorker {
  readonly name: string;

  constructor(
    private readonly owner: OwningActivation,
    readonly task: string,
    readonly key: string,
  ) {
    this.name = owner.name;
  }

  /** Returns the task of this activation that the calling code is part of. */
  static current(owner: OwningActivation): TaskActor | undefined {
    const actor = scopeStorage.getStore()?.actor;
    return actor instanceof TaskActor && actor.owner === owner ? actor : undefined;
  }

  get context(): WorkerContext {
    return this.owner.context;
  }

  assertMayAct(effect: Effect, isDying: boolean): void {
    this.owner.assertMayAct(effect, isDying);
  }

  sendWhenSaved(send: SendCast): void {
    this.owner.sendWhenSaved(send);
  }

  /** Runs task code that is outside the mailbox. No message waits for it, so it may call its own worker. */
  runOutside<T>(code: () => T): T {
    const scope = new CallScope([], this);
    scope.end();
    return this.runIn(scope, code);
  }

  /** Runs task code in an async context of its own, so that it inherits no request. */
  runIn<T>(scope: CallScope, code: () => T): T {
    return this.owner.hosted.parts.context.runInAsyncScope(() => scopeStorage.run(scope, code));
  }
}

/**
 * @param what names the state field or method
 * @throws TypeError if the calling code is one of this activation's tasks, outside `update` and `withState`
 */
export function assertStateAccess(owner: OwningActivation, what: string): void {
  const actor = TaskActor.current(owner);
  if (!actor || scopeStorage.getStore()?.isRunning) return;
  throw new TypeError(
    `the task "${actor.task}" of "${owner.name}" used ${what} outside its worker's mailbox; move that code into task.update(), or into withState() in a step`,
  );
}

/** @throws TypeError in a task, because a save would separate an update's changes from its journal entry */
export function assertMaySave(owner: OwningActivation): void {
  const actor = TaskActor.current(owner);
  if (actor)
    throw new TypeError(
      `the task "${actor.task}" of "${owner.name}" called save(); remove the call, because task.update() and withState() save their changes`,
    );
}

/**
 * Replaces an instance's state fields with accessors that check for tasks. Returns the object that now holds their
 * values, which the swarm can serialize from any async context.
 */
export function guardStateFields(owner: OwningActivation, instance: object): object {
  const { type, fields = [] } = owner.hosted.definition;
  const values: Record<PropertyKey, unknown> = {};
  for (const field of fields) {
    const { key } = field;
    const place = placeOf(type, field);
    // A collection's field already has an accessor, which rejects assignments.
    Object.defineProperty(values, key, Object.getOwnPropertyDescriptor(instance, key) ?? { writable: true });
    Object.defineProperty(instance, key, {
      configurable: true,
      enumerable: true,
      get() {
        assertStateAccess(owner, place);
        return values[key];
      },
      set(value: unknown) {
        assertStateAccess(owner, place);
        values[key] = value;
      },
    });
  }
  return values;
}
