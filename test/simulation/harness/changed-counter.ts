import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import type { SimulatedApp } from './simulated-swarm.js';
import { simulatedWorkers } from './simulated-worker.js';

/**
 * Returns the simulated worker types with a modified `Counter`. `changed` receives the original and returns
 * the overrides.
 */
export function changedCounter(
  { activations, runtime, key }: SimulatedApp,
  changed: (counter: WorkerDefinition) => Partial<WorkerDefinition>,
): ReadonlyMap<string, WorkerDefinition> {
  const workers = new Map(simulatedWorkers(activations, runtime, key));
  const counter = workers.get('Counter')!;
  workers.set('Counter', { ...counter, ...changed(counter) });
  return workers;
}
