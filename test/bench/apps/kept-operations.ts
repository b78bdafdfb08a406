import { setTimeout as sleep } from 'node:timers/promises';
import type { SwarmCluster, SwarmRegistry } from 'nestjs-swarm';
import { rateOf, timeFor } from './load.js';

export type KeptType = 'backup' | 'moves' | 'store';

/**
 * What is asked of a node about workers with a kept state (`kept.worker.ts`).
 *
 * @param reach changes the state of a worker, again until it has answered
 */
export function keptOperations(
  registry: SwarmRegistry,
  cluster: SwarmCluster,
  reach: (name: string) => Promise<void>,
) {
  /** Names of one node, in the order of their registration. */
  const ofNode: string[] = [];
  return {
    /** Processes that have just started compile while they work. This lets all nodes do so before they are measured. */
    warmUp: async (type: KeptType, count: number, bytes: number, width: number) => {
      const name = (index: number): string => `earlier-${index}`;
      await timeFor(count, width, (index) => registry.register(name(index), type, bytes));
      await timeFor(count, width, (index) => reach(name(index)));
      await timeFor(count, width, (index) => registry.unregister(name(index)));
    },
    /** Registers workers that the strategy places on the node. */
    registerKeptOn: async (node: string, type: KeptType, count: number, bytes: number, width: number) => {
      for (let index = 0; ofNode.length < count; index++)
        if (cluster.ownerOf(`kept-${index}`, type) === node) ofNode.push(`kept-${index}`);
      await timeFor(count, width, (index) => registry.register(ofNode[index]!, type, bytes));
    },
    /** Resolves when each of them has answered a call that changes its state. */
    reachKept: (width: number) => timeFor(ofNode.length, width, (index) => reach(ofNode[index]!)),
    registerKept: (type: KeptType, prefix: string, count: number, bytes: number, width: number) =>
      timeFor(count, width, (index) => registry.register(`${prefix}${index}`, type, bytes)),
    /** Keeps `width` calls in flight to workers in turn; how many were answered. */
    addFor: async (prefix: string, count: number, add: number, width: number, forMs: number) => {
      const refs = Array.from({ length: count }, (_, index) => registry.whereis(`${prefix}${index}`)!);
      let calls = 0;
      await rateOf(width, forMs, () => refs[calls++ % count]!.call('add', { add }));
      return calls;
    },
    copiesHeld: () => cluster.inspect().copies.held,
    bytesHeld: () => cluster.inspect().copies.bytes,
    /** Resolves when other nodes hold the states of all workers of this one. */
    noneLacksCopies: async () => {
      while (cluster.inspect().copies.lacking > 0) await sleep(20);
    },
    /** Microseconds for which this process has used a processor. */
    processorTime: () => {
      const { user, system } = process.cpuUsage();
      return user + system;
    },
  };
}
