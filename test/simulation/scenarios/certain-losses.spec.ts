// `state-lost` is certain only if a caller was told of a change that didn't survive.
import { expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const PORTS = [7000, 7001, 7002, 7003];
const SETTLED_MS = 15_000;

/** Starts four nodes with counters at 1. */
async function counters(names: readonly string[]) {
  const type = workerType('Counter', {
    isReplicated: true,
    fields: [{ key: 'count', name: 'count' }],
    create: () => ({ count: 0 }),
    handler: () => ({
      accepts: 'message',
      invoke: (counter, amount) => ((counter as { count: number }).count += amount as number),
    }),
  });
  const swarm = new SimulatedSwarm({ seed: 1, definitions: () => new Map([['Counter', type]]) });
  await swarm.form(PORTS.length);
  const nodes = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode, SimulatedNode];
  const call = ({ kernel }: SimulatedNode, name: string, amount: number): Promise<unknown> =>
    kernel.call(name, { pattern: 'add', data: amount, timeoutMs: 2 * SETTLED_MS, chain: [] });
  const add = (node: SimulatedNode, amount: number): Promise<unknown[]> =>
    swarm.settle(Promise.all(names.map((name) => call(node, name, amount))));
  await swarm.settle(
    Promise.all(names.map((name) => nodes[0].kernel.register(name, 'Counter', undefined, {}))),
  );
  await add(nodes[0], 1);
  const losses: Array<boolean | undefined> = [];
  for (const { kernel } of nodes)
    kernel.onEvent((event) => event.type === 'state-lost' && losses.push(event.certain));
  return {
    ...{ nodes, add, losses },
    logged: (text: RegExp): string[] => swarm.story.filter((line) => text.test(line)),
    cutOff(...side: SimulatedNode[]): Promise<void> {
      for (const one of side)
        for (const other of nodes) if (!side.includes(other)) swarm.network.cut(one.key, other.key);
      return swarm.advance(SETTLED_MS);
    },
    heal(): Promise<void> {
      swarm.network.heal();
      return swarm.advance(2 * SETTLED_MS);
    },
  };
}

it('reports no certain loss after two partitions of an idle node', async () => {
  const names = Array.from({ length: 40 }, (_, index) => `name-${index}`);
  const { nodes, add, losses, logged, cutOff, heal } = await counters(names);
  for (let round = 0; round < 2; round++) {
    await cutOff(nodes[3]);
    await add(nodes[0], 0);
    await heal();
  }
  expect(new Set(await add(nodes[3], 0))).toEqual(new Set([1]));
  expect(losses.length).toBeGreaterThan(20);
  expect(new Set(losses)).toEqual(new Set([false]));
  expect(logged(/WARN .* may have lost state/)).not.toEqual([]);
  expect(logged(/ERROR/)).toEqual([]);
});

it.each([
  ['has a replica', 7002],
  ['restarts it empty', 7001],
])('reports a certain loss if both sides change a worker, and the other side %s', async (_, replicaPort) => {
  const names = namesWhere(1, (home) => home(...PORTS) === 7000 && home(7001, 7002, 7003) === replicaPort);
  const { nodes, add, losses, logged, cutOff, heal } = await counters(names);
  await cutOff(nodes[0], nodes[1]);
  await add(nodes[1], 10);
  await add(nodes[3], 100);
  await heal();
  expect(await add(nodes[0], 0)).not.toEqual([111]);
  expect(losses.filter(Boolean)).toHaveLength(1);
  expect(logged(/ERROR .* has lost acknowledged changes/)).toHaveLength(1);
});
