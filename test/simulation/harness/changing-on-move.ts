import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';

/**
 * Returns the worker types with a `Counter` that changes its state whenever it's about to move, as a timer or an
 * `@OnHandoff('begin')` hook might. The move then carries a revision that no reply has waited for.
 */
export function changingOnMove(
  workers: ReadonlyMap<string, WorkerDefinition>,
): ReadonlyMap<string, WorkerDefinition> {
  const counter = workers.get('Counter')!;
  return new Map(workers).set('Counter', {
    ...counter,
    begin(instance) {
      (instance as { total: number }).total++;
      return counter.begin!(instance);
    },
  });
}
