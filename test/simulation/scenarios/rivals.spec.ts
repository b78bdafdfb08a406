import { describe, expect, it } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { namesWhere, SimulatedSwarm, type SimulatedNode } from '../harness/simulated-swarm.js';
import { RIVAL_SCHEDULES, rivals } from '../runs/rival-activations.run.js';

describe.each([false, true])('replicated state (conflict hook: %s)', (hasHook) => {
  it.each(RIVAL_SCHEDULES)('loses no acknowledged change unreported: %s', async (schedule) => {
    for (const seed of seeds(4))
      expect((await rivals(seed, schedule, hasHook)).violations, `seed ${seed}`).toEqual([]);
  });
});

describe("a host that is paused around the restart of its replica node's process", () => {
  const SETTLED_MS = 8_000;
  const [name] = namesWhere(1, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7001) as [
    string,
  ];

  async function counter() {
    const type = workerType('Counter', {
      isReplicated: true,
      fields: [{ key: 'count', name: 'count' }],
      create: () => ({ count: 0 }),
      handler: () => ({ accepts: 'message', invoke: (worker) => ++(worker as { count: number }).count }),
    });
    const swarm = new SimulatedSwarm({ seed: 1, definitions: () => new Map([['Counter', type]]) });
    await swarm.form(3);
    const [host, replicaNode, { kernel }] = swarm.nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
    await swarm.settle(kernel.register(name, 'Counter', undefined, {}));
    const add = () =>
      swarm.settle(kernel.call(name, { pattern: 'add', data: undefined, timeoutMs: undefined, chain: [] }));
    await add();
    await swarm.advance(SETTLED_MS);
    const restartReplicaNode = async (): Promise<void> => {
      swarm.crash(replicaNode);
      swarm.boot(7001);
      await swarm.advance(SETTLED_MS);
    };
    const alarms = () => swarm.story.filter((line) => line.includes('state-lost'));
    return { swarm, host, add, restartReplicaNode, alarms };
  }

  it('causes no state-lost if the restart came first', async () => {
    const { swarm, host, add, restartReplicaNode, alarms } = await counter();
    await restartReplicaNode();
    swarm.pause(host);
    await swarm.advance(SETTLED_MS);
    expect(await add()).toBe(2);
    swarm.resume(host);
    await swarm.advance(SETTLED_MS);
    expect(await add()).toBe(3);
    expect(alarms()).toEqual([]);
  });

  it('causes state-lost if the pause came first', async () => {
    const { swarm, host, add, restartReplicaNode, alarms } = await counter();
    swarm.pause(host);
    await restartReplicaNode();
    expect(await add()).toBe(1);
    expect(alarms()).not.toEqual([]);
  });
});
