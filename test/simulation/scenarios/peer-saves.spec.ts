// What a node without its database can save through a peer (guarantee P16).
import { describe, expect, it } from 'vitest';
import { SwarmList } from '../../../lib/kernel/workers/collections/swarm-list.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';
import { NODE_FAULTS, STEP_ASIDE_MS } from '../runs/unfit-nodes.run.js';

const MIB = 1024 * 1024;
const FORMS = { array: (): string[] => [], collection: () => new SwarmList<string>() };

/** Starts a list that hasn't saved anything yet. */
async function listOf(form: keyof typeof FORMS) {
  const list = workerType('List', {
    isStored: true,
    fields: [{ key: 'items', name: 'items' }],
    create: () => ({ items: FORMS[form]() }),
    handler: () => ({
      accepts: 'message',
      invoke(instance, lengths) {
        const { items } = instance as { items: string[] };
        for (const length of lengths as number[]) items.push('x'.repeat(length));
        return Array.from(items, ({ length }) => length);
      },
    }),
  });
  const swarm = new SimulatedSwarm({
    seed: 1,
    hasDatabase: true,
    kernel: { maxPayloadBytes: 16 * MIB },
    definitions: () => new Map([['List', list]]),
  });
  await swarm.form(3);
  const [host, sender] = swarm.nodes as [SimulatedNode, SimulatedNode];
  const [name] = namesWhere(1, (home) => home(7000, 7001, 7002) === 7000) as [string];
  await swarm.settle(sender.kernel.register(name, 'List', undefined, {}));
  const push = (data: number[], timeoutMs = STEP_ASIDE_MS) =>
    swarm.settle(sender.kernel.call(name, { pattern: 'push', data, timeoutMs, chain: [] }));
  /** Crashes the host, and returns the list as it's stored. */
  const stored = async () => {
    swarm.crash(host);
    await swarm.advance(STEP_ASIDE_MS);
    return push([]);
  };
  const row = () => swarm.database.table.get(name) as { readonly entries?: Map<number, unknown> };
  return { swarm, host, push, stored, row };
}

describe.each(['refusedStatements', 'hangingStatements', 'lostResults'] as const)('with %s', (fault) => {
  it("saves the node's first collection as entries", async () => {
    const { swarm, host, push, stored, row } = await listOf('collection');
    NODE_FAULTS[fault](swarm, host);
    await push([1, 2]);
    expect(row().entries?.size).toBe(2);
    expect(await stored()).toEqual([1, 2]);
  });

  it.each(['has', 'has lost'])('adds to a collection if the store %s its entries', async (entries) => {
    const { swarm, host, push, stored, row } = await listOf('collection');
    await push([1, 2]);
    if (entries === 'has lost') row().entries!.clear();
    NODE_FAULTS[fault](swarm, host);
    await push([3]);
    expect(row().entries?.size).toBe(3);
    expect(await stored()).toEqual([1, 2, 3]);
  });
});

it.each(['array', 'collection'] as const)('saves a large change to its %s', async (form) => {
  const { swarm, host, push, stored } = await listOf(form);
  await push([1]);
  NODE_FAULTS.hangingStatements(swarm, host);
  await push([13 * MIB]);
  expect(await stored()).toEqual([1, 13 * MIB]);
});

it('restarts a worker from its last saved state if the database rejects its change', async () => {
  const { swarm, host, push } = await listOf('array');
  await push([1]);
  swarm.database.rejects = ({ state }) => state?.includes('"xx"') === true;
  NODE_FAULTS.refusedStatements(swarm, host);
  await expect(push([2])).rejects.toMatchObject({ code: 'ERR_SWARM_NODE_UNAVAILABLE' });
  expect(await push([3])).toEqual([1, 3]);
});
