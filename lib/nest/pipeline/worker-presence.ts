// Finds the `onMemberJoin` and `onMemberLeave` methods of a class with `@SwarmPresence()`. They aren't in its table of
// handlers, so no message can reach them, and no guard, pipe, or interceptor wraps them.
import type { Type } from '@nestjs/common';
import type {
  MemberMethod,
  StateField,
  WorkerDefinition,
} from '../../kernel/workers/api/worker-definition.interface.js';
import type { WorkerMethods } from './worker-methods.js';

const METHOD_NAMES = ['onMemberJoin', 'onMemberLeave'] as const;

type MemberMethods = Pick<WorkerDefinition, (typeof METHOD_NAMES)[number]>;
type Instance = Readonly<Record<string, (...args: unknown[]) => unknown>>;

/** Returns a class's methods for joins and leaves, and an error message for each one that is also a handler. */
export function memberMethodsOf(
  cls: Type<object>,
  fields: readonly StateField[],
  { handlers }: WorkerMethods,
): { readonly memberMethods: MemberMethods; readonly problems: readonly string[] } {
  const names = fields.some(({ isPresence }) => isPresence)
    ? METHOD_NAMES.filter((name) => typeof (cls.prototype as Instance)[name] === 'function')
    : [];
  const caller =
    (name: string): MemberMethod =>
    (instance, member, context) =>
      (instance as Instance)[name]!(member, context);
  return {
    memberMethods: Object.fromEntries(names.map((name) => [name, caller(name)])),
    problems: names
      .filter((name) => handlers.some((handler) => handler.name === name))
      .map(
        (name) =>
          `${cls.name}.${name} is called by @SwarmPresence(), so it can't be a message handler; remove its pattern, or rename it`,
      ),
  };
}
