// A node without peers is paused. A new node would wait for it for some time, so only a store can have changed until then.
import { expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { partsOf } from '../harness/notebook.js';
import { SimulatedSwarm } from '../harness/simulated-swarm.js';

async function resumeAfter(pauseMs: number, hasDatabase = false) {
  const handled: unknown[] = [];
  const member = workerType('Member', {
    handler: () => ({ accepts: 'message', invoke: (_, data) => void handled.push(data) }),
  });
  const swarm = new SimulatedSwarm({
    seed: 1,
    hasDatabase,
    definitions: () => new Map([['Member', member]]),
  });
  await swarm.form(1);
  const node = swarm.nodes[0]!;
  for (const name of ['a', 'b', 'c']) {
    await swarm.settle(node.kernel.register(name, 'Member', undefined, {}));
    await swarm.settle(node.kernel.joinGroup(name, name));
  }
  swarm.pause(node);
  await swarm.advance(pauseMs);
  swarm.resume(node);
  return { swarm, node, handled };
}

it('delivers a burst of publishes right after a short pause', async () => {
  const { swarm, node, handled } = await resumeAfter(5_000);
  for (let n = 0; n < 12_000; n++) node.kernel.publish('abc'[n % 3]!, 'note', n);
  await swarm.advance(5_000);
  expect(handled.length).toBe(12_000);
});

it.each([
  [5_000, 0],
  [40_000, 1],
])('counts a pause of %d ms as %d chances for a takeover', async (pauseMs, count) => {
  const { swarm, node } = await resumeAfter(pauseMs);
  await swarm.advance(1_000);
  expect([node.kernel.pauses, partsOf(node).membership.stall.count]).toEqual([count, count]);
});

it('counts a short pause as a stall if it has a store', async () => {
  const { swarm, node } = await resumeAfter(5_000, true);
  await swarm.advance(1_000);
  expect([node.kernel.pauses, node.kernel.stalls]).toEqual([0, 1]);
});
