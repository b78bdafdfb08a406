import type { SwarmRegistry } from 'nestjs-swarm';

export type CollectionType = 'replicated collection' | 'stored collection';

const ENTRIES_PER_CALL = 2_000;

/** Returns a node's operations for benchmarking workers that have a collection. */
export function collectionOperations(registry: SwarmRegistry) {
  return {
    /** Registers `count` workers with this many entries each, and returns the first one's node. */
    registerFilled: async (type: CollectionType, prefix: string, count: number, entries: number) => {
      for (let index = 0; index < count; index++) {
        const ref = await registry.register(`${prefix}${index}`, type);
        for (let left = entries; left > 0; left -= ENTRIES_PER_CALL)
          await ref.call('fill', Math.min(left, ENTRIES_PER_CALL), { timeoutMs: 60_000 });
      }
      return registry.whereis(`${prefix}0`)?.node;
    },
    iterate: (name: string) => registry.call<number>(name, 'iterate'),
  };
}
