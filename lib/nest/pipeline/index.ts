export { applicationClasses, generatedNames } from './generated-names.js';
export { isSwarmContext } from './is-swarm-context.js';
export { OnHandoff } from '../decorators/on-handoff.decorator.js';
export { ReadOnly } from '../decorators/read-only.decorator.js';
export { SwarmFeed, type SwarmFeedOptions } from '../decorators/swarm-feed.decorator.js';
export {
  SwarmState,
  type SwarmStateConversion,
  type SwarmStateOptions,
} from '../decorators/swarm-state.decorator.js';
export { SwarmPresence } from '../decorators/swarm-presence.decorator.js';
export { SwarmOutput } from '../decorators/swarm-output.decorator.js';
export { SwarmTask, type SwarmTaskOptions } from '../decorators/swarm-task.decorator.js';
export { SwarmWorker } from '../decorators/swarm-worker.decorator.js';
export type { SwarmWorkerOptions } from '../decorators/swarm-worker-options.js';
export { workerOptionsOf, workerTypeOf } from '../decorators/worker-metadata.js';
export { WORKER_OPTION_NAMES } from './worker-options-problems.js';
export { WorkerExplorer } from './worker.explorer.js';
