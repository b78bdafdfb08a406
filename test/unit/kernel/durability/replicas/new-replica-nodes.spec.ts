// Thousands of workers get new replica nodes in the background while they keep replying to calls.
import { describe, expect, it } from 'vitest';
import { WINDOW_STATES } from '../../../../../lib/kernel/durability/replicas/replica-window.js';
import { FrameKind } from '../../../../../lib/protocol/frame.js';
import {
  namesWhere,
  SimulatedSwarm,
  type SimulationOptions,
} from '../../../../simulation/harness/simulated-swarm.js';
import { workerType } from '../../assembly/support/kernel-swarm.js';

const NOTE = workerType('Note', {
  fields: [{ key: 'text', name: 'text' }],
  isReplicated: true,
  handler: () => ({ accepts: 'message', invoke: (worker, text) => void Object.assign(worker, { text }) }),
});

/**
 * Starts three nodes. The first hosts all workers, and the second has all of their replicas until it crashes.
 */
async function afterReplicaNodeCrash(
  workers: number,
  bytes: number,
  options: Partial<SimulationOptions> = {},
) {
  const names = namesWhere(workers, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7001);
  const swarm = new SimulatedSwarm({
    seed: 1,
    latencyMs: () => 1,
    definitions: () => new Map([['Note', NOTE]]),
    ...options,
  });
  await swarm.form(3);
  const [owner, dead, heir] = [swarm.nodes[0]!, swarm.nodes[1]!, swarm.nodes[2]!];
  const write = (name: string, data: string) =>
    owner.kernel.call(name, { pattern: 'write', data, timeoutMs: undefined, chain: [] });
  await swarm.settle(Promise.all(names.map((name) => owner.kernel.register(name, 'Note', undefined, {}))));
  await swarm.settle(Promise.all(names.map((name) => write(name, 'x'.repeat(bytes)))));
  const lacking = () => owner.kernel.inspect().copies.lacking;
  const held = () => heir.kernel.inspect().copies.held;
  /** Advances time until the condition is true, and returns how long that took. */
  const until = async (condition: () => boolean): Promise<number> => {
    const began = swarm.now;
    while (!condition() && swarm.now < began + 10_000) await swarm.advance(0.5);
    expect(condition()).toBe(true);
    return swarm.now - began;
  };
  swarm.crash(dead);
  await until(() => lacking() > 0);
  return { swarm, names, owner, heir, write, lacking, held, until };
}

describe('after a node with many replicas crashes', () => {
  it('replies without waiting for idle workers to be replicated', async () => {
    const { swarm, names, write, lacking, held, until } = await afterReplicaNodeCrash(1_000, 200, {
      bytesPerMs: 1_000,
    });
    await swarm.settle(write(names.at(-1)!, 'urgent'));
    expect(held()).toBeLessThanOrEqual(3 * WINDOW_STATES);
    await until(() => lacking() === 0);
    expect(held()).toBe(1_000);
  });

  it('counts workers that are queued for replication as lacking a replica', async () => {
    const { lacking } = await afterReplicaNodeCrash(200, 10);
    expect(lacking()).toBe(200);
  });

  it('settles even if too few nodes are left to satisfy `acks`', async () => {
    const { swarm, owner, lacking } = await afterReplicaNodeCrash(10, 10, { kernel: { acks: 2 } });
    await swarm.settle(owner.kernel.settled({}));
    expect(lacking()).toBe(10);
  });

  it('settles only once all replicas are rebuilt', async () => {
    const { swarm, owner, held } = await afterReplicaNodeCrash(300, 200, { bytesPerMs: 100 });
    await swarm.settle(owner.kernel.settled({}));
    expect(held()).toBe(300);
  });

  it('sends only a few large states at a time', async () => {
    let unconfirmed = 0;
    let most = 0;
    const loses: SimulationOptions['loses'] = (_, from, to, frame) => {
      if (frame.kind === FrameKind.SaveStates && to.port === 7002) most = Math.max(most, ++unconfirmed);
      if (frame.kind === FrameKind.StatesSaved && from.port === 7002) unconfirmed--;
      return false;
    };
    const { held, until } = await afterReplicaNodeCrash(10, 400_000, { loses });
    await until(() => held() === 10);
    expect(most).toBe(3);
  });

  it('keeps more states in flight on a high-latency link', async () => {
    const { lacking, until } = await afterReplicaNodeCrash(1_000, 10, { latencyMs: () => 50 });
    expect(await until(() => lacking() === 0)).toBeLessThan(1_000);
  });

  it('continues replicating in small batches after the link to the new replica node breaks', async () => {
    const { swarm, owner, heir, lacking, held, until } = await afterReplicaNodeCrash(200, 10);
    swarm.network.breakLink(owner.key, heir.key);
    await until(() => held() > WINDOW_STATES);
    expect(held()).toBeLessThanOrEqual(3 * WINDOW_STATES);
    await until(() => lacking() === 0);
    expect(held()).toBe(200);
  });

  it('skips workers that stop while queued for replication, and still replicates the others', async () => {
    const { swarm, names, owner, lacking, held, until } = await afterReplicaNodeCrash(200, 10);
    await swarm.settle(Promise.all(names.slice(0, 150).map((name) => owner.kernel.unregister(name))));
    await until(() => lacking() === 0 && held() === 50);
  });
});

it('leaves the replicas of workers that stay in place when a node joins', async () => {
  const names = namesWhere(40, (home) => home(7000, 7001, 7002) === 7000 && home(7001, 7002) === 7002);
  const swarm = new SimulatedSwarm({ seed: 1, definitions: () => new Map([['Note', NOTE]]) });
  await swarm.form(2);
  const { kernel } = swarm.nodes[0]!;
  const write = (name: string) =>
    kernel.call(name, { pattern: 'write', data: 'x', timeoutMs: undefined, chain: [] });
  await swarm.settle(Promise.all(names.map((name) => kernel.register(name, 'Note', undefined, {}))));
  await swarm.settle(Promise.all(names.map(write)));
  await swarm.settle(swarm.boot().started);
  await swarm.advance(5_000);
  expect(swarm.nodes.map((node) => node.kernel.inspect().copies.held)).toEqual([0, names.length, 0]);
});
