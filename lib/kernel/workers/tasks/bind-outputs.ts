import { placeOf } from '../api/worker-definition.interface.js';
import { type Opening, outputLogOf } from '../collections/output-log.js';
import { hashOf } from '../handlers/message-id.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { TurnState } from '../reminders/turn-state.interface.js';
import { isSavedTask, lengthOf } from './saved-task.js';
import { StartedStep } from './started-step.js';
import { assertStateAccess, TaskActor } from './task-scope.js';
import { isRevoked } from '../handlers/call-scope.js';

const WRITER_LENGTH = 8;

/**
 * Connects a new instance's outputs to its activation.
 *
 * @throws TypeError unless exactly the fields with `@SwarmOutput()` hold a `TaskOutput`, or if a saved value isn't one
 */
export function bindOutputs(
  owner: OwningActivation,
  state: Pick<TurnState, 'reminders'>,
  instance: object,
): void {
  const { definition, parts } = owner.hosted;
  for (const field of definition.fields ?? []) {
    const log = outputLogOf(Reflect.get(instance, field.key));
    if (!log && !field.isOutput) continue;
    const place = placeOf(definition.type, field);
    if (!log) throw new TypeError(`${place} has @SwarmOutput(), so initialize it with new TaskOutput()`);
    if (!field.isOutput)
      throw new TypeError(`${place} is a TaskOutput; replace its @SwarmState() with @SwarmOutput()`);
    if (!log.isWellFormed)
      throw new TypeError(
        `${place} is a TaskOutput, but its saved value is another list; give the output another name`,
      );
    log.owner = {
      // During a network partition, two nodes can issue the same fencing token.
      writer: hashOf(parts.services.node, owner.fence).slice(0, WRITER_LENGTH),
      assertAccess: () => assertStateAccess(owner, place),
      isRevoked: () => isRevoked(owner, place),
      opening: () => (definition.tasks ? openingOf(owner, state) : undefined),
      dropsStep: (opening) => callingStep(owner)?.dropIfBefore(opening) === true,
      now: () => parts.runtime.now(),
      after: (ms, task) => parts.runtime.after(ms, task),
    };
  }
}

function openingOf(owner: OwningActivation, state: Pick<TurnState, 'reminders'>): Opening | undefined {
  const tasks = state.reminders.all.filter(isSavedTask).filter(({ data }) => data.isParallel);
  if (tasks.length === 0) return undefined;
  const journals = Object.fromEntries(tasks.map((task) => [task.data.id, lengthOf(task)]));
  const step = callingStep(owner)?.idempotencyKey;
  return { journals, ...(step && { step }) };
}

function callingStep(owner: OwningActivation): StartedStep | undefined {
  const operation = TaskActor.current(owner)?.runningOperation;
  return operation instanceof StartedStep ? operation : undefined;
}
