import type { Advice } from '../../common/runtime/advice.js';
import {
  alwaysHasState,
  type WorkerDefinition,
} from '../../kernel/workers/api/worker-definition.interface.js';
import type { SwarmWorkerOptions } from '../decorators/swarm-worker-options.js';
import { retryConflictOf } from './worker-options-problems.js';

/**
 * Checks a worker class for production.
 *
 * @param options the class's options, with the module's `workerDefaults`
 */
export function* workerAdvice(definition: WorkerDefinition, options: SwarmWorkerOptions): Iterable<Advice> {
  const { type: subject, fields = [], concurrency } = definition;
  if (definition.isStored && alwaysHasState(definition) && options.type === undefined)
    yield {
      id: 'worker-type',
      subject,
      problem: `${subject} is stored under its class name, so its workers can't start if the class is renamed or minified`,
      remedy: `Set @SwarmWorker({ type: '${subject}' })`,
    };
  if (fields.length === 0) return;
  if (options.retryCalls === undefined && retryConflictOf(options) === undefined)
    yield {
      id: 'retry-calls',
      subject,
      problem: `If a node crashes, running calls to ${subject} fail, and their callers can't tell whether they were applied`,
      remedy: 'Set retryCalls in workerDefaults or @SwarmWorker()',
    };
  if (concurrency > 1)
    yield {
      id: 'concurrent-state',
      subject,
      problem: `${subject} has state fields and a concurrency of ${concurrency}, so a save can include half of a handler's changes`,
      remedy: 'Remove concurrency, and use @ReadOnly() handlers and tasks for slow work',
    };
  if (definition.begin && definition.conflict)
    yield {
      id: 'begin-conflict',
      subject,
      problem: `${subject} has state fields and a begin hook, so its conflict hook can be given changes that it already has, and doesn't run unless begin returns resume()`,
      remedy: "Keep all of its state in state fields, and remove @OnHandoff('begin')",
    };
}
