// Without a store, a worker that isn't running has its groups only in its row, which can meet an outdated one.
import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/index.js';
import { failRepeatedly, NAME, partsOf, startNotebook } from '../harness/notebook.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';

describe("a blocked worker that has crashed its move's target", () => {
  async function blockOnSuccessor() {
    let target: SimulatedNode | undefined;
    const notebook = await startNotebook({
      isReplicated: true,
      start: () => target && new Promise(() => void target!.runtime.defer(() => crash(target!))),
    });
    const { swarm, host, successor } = notebook;
    const crash = (node: SimulatedNode): void => {
      node.kernel.reportUncaughtError(NAME, new Error('boom'));
      swarm.crash(node);
    };
    crash(host);
    await swarm.advance(1_000);
    target = swarm.boot(7000).node;
    await swarm.advance(15_000);
    expect(partsOf(successor).rows.get(NAME)?.isBlocked).toBe(true);
    return notebook;
  }

  it.each(['shuts down', 'crashes'])('keeps a later join if its node %s', async (how) => {
    const { swarm, successor, third } = await blockOnSuccessor();
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    if (how === 'crashes') swarm.crash(successor);
    else await swarm.settle(swarm.stop(successor));
    await swarm.advance(15_000);
    expect(partsOf(third).rows.get(NAME)?.groups).toEqual(['g']);
  });

  it('keeps the joins before and during a pause of its node', async () => {
    const { swarm, successor, third } = await blockOnSuccessor();
    await swarm.settle(third.kernel.joinGroup('before', NAME));
    swarm.pause(successor);
    await swarm.advance(8_000);
    await swarm.settle(third.kernel.joinGroup('during', NAME));
    swarm.resume(successor);
    await swarm.advance(15_000);
    expect(partsOf(third).index.get(NAME)?.groups).toEqual(['before', 'during']);
  });
});

it("keeps the majority's group changes if the minority returns while the worker is backing off", async () => {
  const notebook = await startNotebook({
    isReplicated: true,
    strategy: staticQuorumRing({ size: 2 }),
    supervision: { restart: 'permanent', maxRestarts: 0, withinMs: 1 },
  });
  const { swarm, host, successor, third, until } = notebook;
  await swarm.settle(third.kernel.joinGroup('old', NAME));
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(third.kernel.joinGroup('new', NAME));
  await swarm.settle(third.kernel.leaveGroup('old', NAME));
  await failRepeatedly({ ...notebook, host: successor }, 8);
  swarm.network.heal();
  await swarm.advance(30_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['new']);
});
