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

describe('a quorum worker that joined a group during a move', () => {
  async function joinDuringMove(failures: number) {
    let isHanging = false;
    const notebook = await startNotebook({
      isReplicated: true,
      strategy: staticQuorumRing({ size: 3 }),
      supervision: { restart: 'permanent', maxRestarts: 0, withinMs: 1 },
      start: () => (isHanging ? new Promise(() => undefined) : undefined),
    });
    const { swarm, host, third, until } = notebook;
    const { rows, index } = partsOf(host);
    await failRepeatedly(notebook, failures);
    await until(() => rows.get(NAME)!.isRunning);
    isHanging = true;
    const target = swarm.boot(7004).node;
    await until(() => index.hasSeveralRows(NAME));
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    isHanging = false;
    return { ...notebook, target };
  }

  it('stays a member if both nodes lose the quorum', async () => {
    const { swarm, host, successor, third } = await joinDuringMove(0);
    for (const node of [successor, third]) swarm.crash(node);
    await swarm.advance(15_000);
    for (const port of [7001, 7002]) swarm.boot(port);
    await swarm.advance(30_000);
    expect(swarm.visibleRow(host, NAME)!.groups).toEqual(['g']);
  });

  it('stays a member if it fails and the target crashes', async () => {
    const { swarm, host, target } = await joinDuringMove(6);
    const { supervisor, rows } = partsOf(host);
    supervisor.requestFailure(NAME, rows.get(NAME)!.fence, new Error('it failed'));
    swarm.crash(target);
    await swarm.advance(30_000);
    expect(swarm.visibleRow(host, NAME)!.groups).toEqual(['g']);
  });
});
