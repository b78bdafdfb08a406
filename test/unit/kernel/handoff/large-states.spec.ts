import { describe, expect, it } from 'vitest';
import { resume } from '../../../../lib/kernel/workers/api/handoff-decision.js';
import { KernelSwarm, workerType } from '../assembly/support/kernel-swarm.js';

const LARGE_BYTES = 300 * 1024;

interface Counter {
  readonly prefix: string;
  readonly bytes: number;
}

/**
 * Registers a worker for each prefix on one of two nodes, and then drains that node. Returns the order in
 * which the workers were serialized and the order in which they arrived.
 */
async function drained(counters: readonly Counter[]): Promise<{ packed: string[]; arrived: string[] }> {
  const packed: string[] = [];
  const arrived: string[] = [];
  const contents = new WeakMap<object, Counter>();
  const type = workerType('Device', {
    start: (instance, _, args) => void contents.set(instance, args as Counter),
    begin: (instance) => {
      const { prefix, bytes } = contents.get(instance)!;
      packed.push(prefix);
      return resume(Buffer.alloc(bytes, prefix));
    },
    end: (instance, state) => {
      const { prefix, bytes } = contents.get(instance)!;
      if (Buffer.alloc(bytes, prefix).equals(state as Buffer)) arrived.push(prefix);
    },
  });
  const swarm = new KernelSwarm();
  const [leaver] = await swarm.form(2, { types: [type] });
  const { kernel } = leaver!;
  for (const counter of counters) {
    const name = swarm.nameFor(leaver!, counter.prefix);
    await swarm.settle(kernel.register(name, 'Device', counter, {}));
  }
  const report = await swarm.settle(kernel.drain({}));
  expect(report).toMatchObject({ left: [], moved: counters.length });
  return { packed, arrived };
}

describe('a worker with a large state', () => {
  it('is serialized only once if no other worker is waiting', async () => {
    const { packed, arrived } = await drained([{ prefix: 'large', bytes: LARGE_BYTES }]);
    expect(arrived).toEqual(['large']);
    expect(packed).toEqual(['large']);
  });

  it('moves after all workers with small states, regardless of name order', async () => {
    const small = Array.from({ length: 30 }, (_, index) => ({ prefix: `small-${index}`, bytes: 100 }));
    const { arrived } = await drained([{ prefix: 'large', bytes: LARGE_BYTES }, ...small]);
    expect(arrived).toHaveLength(31);
    expect(arrived.at(-1)).toBe('large');
  });

  it('waits for other large states, and is serialized at most twice', async () => {
    const large = Array.from({ length: 8 }, (_, index) => ({ prefix: `large-${index}`, bytes: LARGE_BYTES }));
    const { packed, arrived } = await drained(large);
    expect(arrived.toSorted()).toEqual(large.map(({ prefix }) => prefix));
    // Seven states turn out to be large while other workers are waiting. The last one moves immediately, and
    // the seven follow.
    expect(packed).toHaveLength(8 + 7);
  });
});
