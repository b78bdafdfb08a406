import { NodeMonitor } from '../../../lib/nest/monitoring/index.js';
import type { SimulatedNode } from './simulated-swarm.js';

/** Attaches a monitor to the node, as an application would, so that it can report its health. */
export function monitorNode({ kernel, runtime, logger }: SimulatedNode): void {
  const monitor = new NodeMonitor({
    runtime,
    logger,
    version: '1.0.0',
    definitions: undefined,
    jobs: undefined,
  });
  monitor.observe(kernel);
  monitor.start();
}
