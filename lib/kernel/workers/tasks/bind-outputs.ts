import { placeOf } from '../api/worker-definition.interface.js';
import { outputLogOf } from '../collections/output-log.js';
import { hashOf } from '../handlers/message-id.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { assertStateAccess } from './task-scope.js';
import { isRevoked } from '../handlers/revoked-code.js';

const WRITER_LENGTH = 8;

/**
 * Connects a new instance's outputs to its activation.
 *
 * @throws TypeError unless exactly the fields with `@SwarmOutput()` hold a `TaskOutput`, or if a saved value isn't one
 */
export function bindOutputs(owner: OwningActivation, instance: object): void {
  const { current } = owner;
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
      writer: hashOf(parts.services.node, owner.fence, current.generation ?? 0).slice(0, WRITER_LENGTH),
      assertAccess: () => assertStateAccess(owner, place),
      isRevoked: () => isRevoked(owner, current),
      now: () => parts.runtime.now(),
      after: (ms, task) => parts.runtime.after(ms, task),
    };
  }
}
