// Finds and validates a worker class's `@SwarmOutbox()` and `@SwarmProjection()` fields.
import type { Type } from '@nestjs/common';
import { SwarmConfigurationError } from '../../common/errors/index.js';
import { nameProblem } from '../../kernel/workers/api/name-rules.js';
import type {
  ProjectionDefinition,
  RelayDefinitions,
} from '../../kernel/workers/api/relay-definitions.interface.js';
import type { StateField } from '../../kernel/workers/api/worker-definition.interface.js';
import { type Binding, outboxBindings, projectionBindings } from '../../kernel/workers/outbox/bindings.js';
import type { SwarmWorkerOptions } from '../decorators/swarm-worker-options.js';
import { decoratedOn, OUTBOX_METADATA, PROJECTION_METADATA } from '../decorators/worker-metadata.js';
import { placeOf, prototypesOf } from './state-fields.js';
import { retryConflictOf } from './worker-options-problems.js';

/** Returns a class's relays, including inherited ones, and an error message for each invalid use of their decorators. */
export function relaysOf(
  cls: Type<object>,
  stateFields: readonly StateField[],
  options: SwarmWorkerOptions,
): { readonly relays: RelayDefinitions | undefined; readonly problems: readonly string[] } {
  const problems: string[] = [];
  const fieldsWith = (metadata: string, decorator: string): Map<string | symbol, unknown> => {
    const found = new Map<string | symbol, unknown>();
    for (const target of prototypesOf(cls).flatMap((prototype) => [prototype, prototype.constructor]))
      for (const { key, isParameter, options: given } of decoratedOn(metadata, target)) {
        if (isParameter || key === undefined || typeof target === 'function' || Object.hasOwn(target, key))
          problems.push(`${placeOf(cls, key)}: ${decorator} can only be used on an instance field`);
        else if (stateFields.some((field) => field.key === key))
          problems.push(`${placeOf(cls, key)}: ${decorator} saves what it needs; remove @SwarmState()`);
        else found.set(key, given);
      }
    const conflict = found.size > 0 ? retryConflictOf(options) : undefined;
    if (conflict !== undefined)
      problems.push(`${cls.name}: ${decorator} conflicts with ${conflict}; remove that option`);
    return found;
  };

  const [outbox, second] = fieldsWith(OUTBOX_METADATA, '@SwarmOutbox()').keys();
  if (second !== undefined) problems.push(`${placeOf(cls, second)}: a class can have only one outbox`);
  const projections: ProjectionDefinition[] = [];
  for (const [key, given] of fieldsWith(PROJECTION_METADATA, '@SwarmProjection()')) {
    const name = ((given as { name?: unknown } | null)?.name ?? key) as string;
    const problem = projectionProblem(given, name, projections, options);
    if (problem !== undefined) problems.push(`${placeOf(cls, key)}: ${problem}`);
    projections.push({
      name,
      bind: (instance, control) => bind(projectionBindings, 'Projection', instance, key, control).source,
    });
  }
  const hasInbox = options?.inbox === true;
  if (!hasInbox && outbox === undefined && projections.length === 0) return { relays: undefined, problems };
  const bindOutbox: RelayDefinitions['bindOutbox'] =
    outbox === undefined
      ? undefined
      : (instance, control) => void bind(outboxBindings, 'DurableOutbox', instance, outbox, control);
  return { relays: { hasInbox, bindOutbox, projections }, problems };
}

function projectionProblem(
  given: unknown,
  name: string,
  others: readonly ProjectionDefinition[],
  { removedFields }: SwarmWorkerOptions,
): string | undefined {
  if (typeof given !== 'object' || given === null || Object.keys(given).some((one) => one !== 'name'))
    return "@SwarmProjection() takes only a name, such as { name: 'listing' }";
  const problem = nameProblem(name);
  if (problem !== undefined) return `a projection's name ${problem}`;
  if (others.some((other) => other.name === name)) return `another projection is already saved as "${name}"`;
  return Array.isArray(removedFields) && removedFields.includes(name)
    ? `its name "${name}" is listed in removedFields`
    : undefined;
}

function bind<B extends Binding<object>>(
  bindings: WeakMap<object, B>,
  what: string,
  instance: object,
  key: string | symbol,
  control: NonNullable<B['control']>,
): B {
  const binding = bindings.get(Reflect.get(instance, key) as object);
  if (binding && !binding.control) return Object.assign(binding, { control });
  throw new SwarmConfigurationError(
    [
      `${instance.constructor.name}.${String(key)} has no ${what} of its own; initialize it with new ${what}()`,
    ],
    "the worker can't start",
  );
}
