export type { PendingTask } from '../kernel/workers/api/pending-task.interface.js';
export { memoryStore } from '../stores/memory-store.js';
export { SwarmTestCluster, type SwarmTestClusterOptions } from './swarm-test-cluster.js';
export { SwarmTestingModule } from './swarm-testing.module.js';
export { createTestWorker, type TestWorker, type TestWorkerOptions } from './test-worker.js';
export type { AdvanceOptions } from './time-travel.js';
