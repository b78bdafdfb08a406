import type { SwarmWorkerOptions } from 'nestjs-swarm';

/** The options of every worker class in a history test. */
export const workerOptions = JSON.parse(process.env['WORKER'] ?? '{}') as SwarmWorkerOptions;
