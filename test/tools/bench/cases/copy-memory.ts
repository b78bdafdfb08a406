// Measures the memory overhead of each replica.
import type { KeptType } from '../apps/kept-operations.js';
import type { Plan } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import type { Memory } from './memory.case.js';

const WORKERS = 50_000;
const STATE_BYTES = 200;
const IN_FLIGHT = 256;

export function copyMemory(execArgv: readonly string[]): Plan {
  const note = `${WORKERS / 1000} k copies; growth after garbage collection, above that of a node that only knows the names`;
  return {
    rows: [{ title: 'memory of a copy beyond its bytes', unit: 'B', note }],
    sample: async () => [((await growth('backup', execArgv)) - (await growth('moves', execArgv))) / WORKERS],
  };
}

/**
 * Returns a node's memory growth in bytes while another node starts the workers, excluding the replicas'
 * serialized state.
 */
function growth(type: KeptType, execArgv: readonly string[]): Promise<number> {
  return BenchSwarm.with([{}, {}], [...execArgv, '--expose-gc'], async (swarm) => {
    const [owner, holder] = [swarm.node(0), swarm.node(1)];
    const used = async (): Promise<number> => {
      const { heap, external } = await holder.ask<Memory>('memory');
      return heap + external;
    };
    const before = await used();
    await owner.ask('registerKeptOn', owner.address, type, WORKERS, STATE_BYTES, IN_FLIGHT);
    await holder.ask('knows', WORKERS);
    const held = await holder.ask<number>('copiesHeld');
    if (held !== (type === 'backup' ? WORKERS : 0))
      throw new Error(`unexpected number of replicas for "${type}": ${held}`);
    return (await used()) - before - (await holder.ask<number>('bytesHeld'));
  });
}
