import type { SwarmRegistry } from 'nestjs-swarm';
import { fanOutOperations } from './fan-out-operations.js';
import { itemRate } from './items.js';
import { StreamingWorker } from './streaming.worker.js';

/** The handlers of `StreamingWorker` that produce a stream. */
export type StreamHandler = 'observable' | 'generator';

const NAME = 'streaming';

/** Returns a node's operations for benchmarking the streams and the feed of one worker. */
export function streamingOperations(registry: SwarmRegistry) {
  const ref = () => registry.ref(NAME, StreamingWorker);
  return {
    /** Registers the worker, and returns the ID of its host. */
    registerStreaming: async () => (await registry.register(NAME, StreamingWorker)).node,
    itemRate: (count: number, handler: StreamHandler) => itemRate(ref().stream(handler, count), count),
    ...fanOutOperations(
      () => ref().feed('events'),
      (event) => ref().call('publish', event),
    ),
  };
}
