// A class without state fields gets a state with its first reminder. Another activation may have set that (guarantee P10).
import { describe, expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, type SimulatedNode, SimulatedSwarm } from '../harness/simulated-swarm.js';

const [NAME] = namesWhere(1, (home) => home(7000, 7001, 7002) === 7000) as [string];
const FAILOVER_MS = 8_000;
const DUE_MS = 30_000;

async function threeNodes(hasDatabase: boolean) {
  const world = { rings: 0 };
  const type = workerType('Alarm', {
    ...{ isReplicated: true, isStored: true },
    handler: (pattern) => ({
      accepts: 'message',
      invoke(_instance, _data, { worker }) {
        if (pattern === 'set') return worker.remind('ring', { inMs: DUE_MS });
        return pattern === 'ring' ? world.rings++ : worker.reminders().length;
      },
    }),
  });
  const swarm = new SimulatedSwarm({ seed: 1, hasDatabase, definitions: () => new Map([['Alarm', type]]) });
  await swarm.form(3);
  const [host, other] = swarm.nodes as [SimulatedNode, SimulatedNode];
  const register = ({ kernel }: SimulatedNode) => swarm.settle(kernel.register(NAME, 'Alarm', undefined, {}));
  const call = ({ kernel }: SimulatedNode, pattern: string) =>
    swarm.settle(kernel.call(NAME, { pattern, data: undefined, timeoutMs: 5_000, chain: [] }).catch(String));
  const isolateHost = async (): Promise<void> => {
    for (const { key } of swarm.nodes.slice(1)) swarm.network.cut(host.key, key);
    await swarm.advance(FAILOVER_MS);
  };
  return { swarm, world, host, other, register, call, isolateHost };
}

describe.each([true, false])('with a store: %s', (hasDatabase) => {
  it("runs a successor's reminder after a pause", async () => {
    const { swarm, world, host, other, register, call } = await threeNodes(hasDatabase);
    await register(host);
    swarm.pause(host);
    await swarm.advance(FAILOVER_MS);
    await call(other, 'set');
    swarm.resume(host);
    await swarm.advance(2 * DUE_MS);
    expect(world.rings).toBe(1);
  });
});

it("doesn't list outdated reminders in a partition", async () => {
  const { host, other, register, call, isolateHost } = await threeNodes(true);
  await register(host);
  await isolateHost();
  await call(other, 'set');
  expect(await call(host, 'list')).not.toBe(0);
});

it('reports no loss for a second registration that has never saved', async () => {
  const { swarm, host, other, register, call, isolateHost } = await threeNodes(true);
  await isolateHost();
  await register(host);
  await register(other);
  await call(other, 'set');
  expect(await call(host, 'set')).toMatch('Error');
  expect(swarm.story.filter((line) => line.includes('state-lost'))).toEqual([]);
});
