import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SwarmCluster, SwarmRegistry } from 'nestjs-swarm';
import { OrdinaryWorker, SleepingWorker } from './kept.worker.js';
import { rateOf, timeFor } from './load.js';

export type KeptType = 'backup' | 'moves' | 'retried' | 'store';

/**
 * Returns a node's operations for benchmarking workers that have state fields.
 *
 * @param reach changes a worker's state, retrying until the worker replies
 */
export function keptOperations(
  registry: SwarmRegistry,
  cluster: SwarmCluster,
  reach: (name: string) => Promise<void>,
) {
  /** The names that `registerKeptOn` registered, in order. */
  const ofNode: string[] = [];
  return {
    /** Exercises all nodes, so that JIT compilation finishes before the measurement. */
    warmUp: async (type: KeptType, count: number, bytes: number, width: number) => {
      const name = (index: number): string => `earlier-${index}`;
      await timeFor(count, width, (index) => registry.register(name(index), type, bytes));
      await timeFor(count, width, (index) => reach(name(index)));
      await timeFor(count, width, (index) => registry.unregister(name(index)));
    },
    /** Registers `count` workers whose names are owned by `node`. */
    registerKeptOn: async (node: string, type: KeptType, count: number, bytes: number, width: number) => {
      for (let index = 0; ofNode.length < count; index++)
        if (cluster.ownerOf(`kept-${index}`, type) === node) ofNode.push(`kept-${index}`);
      await timeFor(count, width, (index) => registry.register(ofNode[index]!, type, bytes));
    },
    /** Resolves once every worker from `registerKeptOn` has replied to a call that changes its state. */
    reachKept: (width: number) => timeFor(ofNode.length, width, (index) => reach(ofNode[index]!)),
    /** Calls the last workers from `registerKeptOn`, which would be the last to restart. */
    reachLastKept: (count: number) => timeFor(count, count, (index) => reach(ofNode.at(-1 - index)!)),
    /** Changes each of `count` workers that can sleep, which creates or wakes it, and returns the calls per second. */
    addToSleeping: async (prefix: string, count: number, width: number) => {
      const add = (index: number) =>
        registry.ref(`${prefix}${index}`, SleepingWorker, 0).call('add', { add: 1 });
      return (count / (await timeFor(count, width, add))) * 1000;
    },
    addToOrdinary: (prefix: string, count: number, width: number) =>
      timeFor(count, width, (index) => registry.ref(`${prefix}${index}`, OrdinaryWorker).call('add')),
    /** Changes a worker `count` times, each time with a new UUID as the key. */
    addWithKeys: (name: string, type: string, count: number, width: number) =>
      timeFor(count, width, () =>
        registry.ref(name, type, 0).call('add', { add: 1 }, { idempotencyKey: randomUUID() }),
      ),
    allAsleep: async (prefix: string) => {
      while (!registry.registered({ prefix }).next().done) await sleep(100);
    },
    registerKept: (type: KeptType, prefix: string, count: number, bytes: number, width: number) =>
      timeFor(count, width, (index) => registry.register(`${prefix}${index}`, type, bytes)),
    /** Calls the workers round-robin with `width` calls in flight, and returns the number of replies. */
    addFor: async (prefix: string, count: number, add: number, width: number, forMs: number) => {
      const refs = Array.from({ length: count }, (_, index) => registry.whereis(`${prefix}${index}`)!);
      let calls = 0;
      await rateOf(width, forMs, () => refs[calls++ % count]!.call('add', { add }));
      return calls;
    },
    /** Calls a worker's read-only handler with `width` calls in flight, and returns the number of replies. */
    readFor: async (name: string, width: number, forMs: number) => {
      const ref = registry.whereis(name)!;
      let calls = 0;
      await rateOf(width, forMs, () => {
        calls++;
        return ref.call('read');
      });
      return calls;
    },
    copiesHeld: () => cluster.inspect().copies.held,
    bytesHeld: () => cluster.inspect().copies.bytes,
    /** Resolves once every worker on this node has its replicas. */
    noneLacksCopies: async () => {
      while (cluster.inspect().copies.lacking > 0) await sleep(20);
    },
    /** Returns this process's CPU time in microseconds. */
    processorTime: () => {
      const { user, system } = process.cpuUsage();
      return user + system;
    },
  };
}
