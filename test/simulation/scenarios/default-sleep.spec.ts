// Workers that sleep by default don't fail over, unlike those that `register()` has started.
import { expect, it } from 'vitest';
import { startCrowdedNode } from '../harness/crowded-node.js';

const handoff = { timeoutMs: 5_000, concurrency: 64, forwardMs: 10_000, sleep: 'unlessBegin' } as const;

it.each([false, true])(
  'leaves only the registered workers running after a crash, beside the latest release: %s',
  async (isMixed) => {
    const { swarm, crowded, names } = await startCrowdedNode(
      20,
      { isStored: true, onDemandIdleMs: 3_600_000 },
      { hasDatabase: true, kernel: { handoff }, isReleased: (index) => isMixed && index === 0 },
    );
    const { kernel } = swarm.nodes[1]!;
    const starter = { missing: { type: 'Counter', args: undefined } };
    for (const name of names.slice(10)) {
      await swarm.settle(kernel.unregister(name));
      await swarm.settle(
        kernel.call(name, { pattern: 'add', data: name, timeoutMs: 5_000, chain: [], starter }),
      );
    }
    swarm.crash(crowded);
    await swarm.advance(10_000);
    for (const node of swarm.alive)
      expect(names.filter((name) => node.kernel.lookup(name))).toEqual(names.slice(0, 10));
  },
);
