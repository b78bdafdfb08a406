// A suspended worker crashes the target of its move, and stays blocked on the source.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';

it.each(['shuts down', 'crashes'])('keeps a later join if its node %s', async (how) => {
  let target: SimulatedNode | undefined;
  const { swarm, host, successor, third } = await startNotebook({
    isReplicated: true,
    start: () => target && new Promise(() => void target!.runtime.defer(() => crash(target!))),
  });
  const crash = (node: SimulatedNode): void => {
    node.kernel.reportUncaughtError(NAME, new Error('boom'));
    swarm.crash(node);
  };
  crash(host);
  await swarm.advance(1_000);
  target = swarm.boot(7000).node;
  await swarm.advance(15_000);
  expect(partsOf(successor).rows.get(NAME)?.isBlocked).toBe(true);
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  if (how === 'crashes') swarm.crash(successor);
  else await swarm.settle(swarm.stop(successor));
  await swarm.advance(15_000);
  expect(partsOf(third).rows.get(NAME)?.groups).toEqual(['g']);
});
