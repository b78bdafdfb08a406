import type { BenchSwarm } from '../harness/bench-swarm.js';

/**
 * Returns the CPU microseconds per call, summed over all nodes.
 *
 * @param makeCalls makes calls, and resolves to their number
 */
export async function processorTimePerCall(
  swarm: BenchSwarm,
  makeCalls: () => Promise<number>,
): Promise<number> {
  const used = async (): Promise<number> =>
    (await swarm.all<number>('processorTime')).reduce((sum, time) => sum + time, 0);
  const before = await used();
  const calls = await makeCalls();
  return ((await used()) - before) / calls;
}
