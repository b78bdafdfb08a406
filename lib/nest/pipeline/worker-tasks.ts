// Finds and validates a worker class's `@SwarmTask()` fields.
import type { Type } from '@nestjs/common';
import { nameProblem } from '../../kernel/workers/api/name-rules.js';
import type { StateField, TaskDefinition } from '../../kernel/workers/api/worker-definition.interface.js';
import type { SwarmTaskOptions } from '../decorators/swarm-task.decorator.js';
import type { SwarmWorkerOptions } from '../decorators/swarm-worker-options.js';
import { type DecoratedField, decoratedOn, TASK_METADATA } from '../decorators/worker-metadata.js';
import { placeOf, prototypesOf } from './state-fields.js';
import { retryConflictOf } from './worker-options-problems.js';

/** Returns a class's task fields, including inherited ones, and an error message for each invalid use of `@SwarmTask`. */
export function tasksOf(
  cls: Type<object>,
  stateFields: readonly StateField[],
  workerOptions: SwarmWorkerOptions,
): { readonly tasks: readonly TaskDefinition[] | undefined; readonly problems: readonly string[] } {
  const problems: string[] = [];
  const byKey = new Map<string | symbol, TaskDefinition>();
  for (const prototype of prototypesOf(cls)) {
    for (const { key } of decoratedOn(TASK_METADATA, prototype.constructor))
      problems.push(`${placeOf(cls, key)}: @SwarmTask() can only be used on an instance field`);
    for (const field of decoratedOn(TASK_METADATA, prototype)) {
      const { key, options } = field;
      const problem = taskProblem(prototype, field, stateFields);
      if (problem !== undefined) problems.push(`${placeOf(cls, key)}: ${problem}`);
      else {
        const { name, version } = options as SwarmTaskOptions;
        byKey.set(key!, { key: key!, name: name ?? (key as string), version });
      }
    }
  }
  const tasks = [...byKey.values()];
  for (const task of tasks) {
    const first = tasks.find(({ name }) => name === task.name)!;
    if (first !== task)
      problems.push(
        `${placeOf(cls, first.key)} and ${placeOf(cls, task.key)} are both saved as "${task.name}"; rename one with @SwarmTask({ name })`,
      );
  }
  if (tasks.length === 0) return { tasks: undefined, problems };
  const conflict = retryConflictOf(workerOptions);
  if (conflict !== undefined)
    problems.push(`${cls.name}: @SwarmTask() conflicts with ${conflict}; remove that option`);
  return { tasks, problems };
}

function taskProblem(
  prototype: object,
  { key, isParameter, options }: DecoratedField,
  stateFields: readonly StateField[],
): string | undefined {
  if (isParameter || key === undefined || Object.hasOwn(prototype, key))
    return '@SwarmTask() can only be used on an instance field';
  if (stateFields.some((field) => field.key === key)) return 'tasks are always saved; remove @SwarmState()';
  if (
    typeof options !== 'object' ||
    options === null ||
    Object.keys(options).some((one) => one !== 'name' && one !== 'version')
  )
    return "@SwarmTask() takes only a name and a version, such as { name: 'award' }";
  const { version = 1 } = options as SwarmTaskOptions;
  if (!Number.isSafeInteger(version) || version < 1) return "a task's version must be a positive integer";
  const problem = nameProblem((options as SwarmTaskOptions).name ?? key);
  return problem && `a task's name ${problem}`;
}
