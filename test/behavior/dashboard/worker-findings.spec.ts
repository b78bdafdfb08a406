// Tests the findings about workers that are running but unwell, in virtual time.
import { expect, it } from 'vitest';
import { LiveSwarmView } from '../../../lib/dashboard/swarm-view.js';
import type { NameView } from '../../../lib/dashboard/swarm-view.interface.js';
import { troubleOf } from '../../../lib/dashboard/text/worker-trouble.js';
import { ring } from '../../../lib/kernel/distribution/index.js';
import type {
  HandlerEntry,
  WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { monitorNode } from '../../simulation/harness/monitor-node.js';
import { SimulatedSwarm } from '../../simulation/harness/simulated-swarm.js';
import { until } from '../support/swarm-view.js';

const NAME = "ann's cart";

/** Starts a cluster with one `Cart`. The first node serves the view, and hosts nothing. */
async function withCart(more: Partial<WorkerDefinition> = {}, hosts = 2) {
  const handlers: Record<string, HandlerEntry['invoke']> = {
    hang: () => new Promise(() => undefined),
    add: (cart) => ++(cart as { total: number }).total,
  };
  const cart: WorkerDefinition = {
    type: 'Cart',
    concurrency: 1,
    mailboxLimit: undefined,
    fields: [{ key: 'total', name: 'total' }],
    isReplicated: true,
    create: () => ({ total: 0 }),
    handler: (pattern) => handlers[pattern] && { accepts: 'message', invoke: handlers[pattern] },
    ...more,
  };
  const swarm = new SimulatedSwarm({
    seed: 5,
    nodesAt: (port) => ({ hosting: port !== 7_000 }),
    kernel: { strategy: ring() },
    definitions: () => new Map([['Cart', cart]]),
    hasDatabase: more.isStored === true,
  });
  const boots = Array.from({ length: hosts + 1 }, () => swarm.boot());
  for (const { node } of boots) monitorNode(node);
  await swarm.settle(Promise.all(boots.map(({ started }) => started)));
  await until(swarm, 'all see each other', () => swarm.isFormed);
  const { kernel, runtime } = swarm.nodes[0]!;
  await swarm.settle(kernel.register(NAME, 'Cart', undefined, {}));
  const view = new LiveSwarmView({ kernel }, { runtime });
  return {
    swarm,
    kernel,
    handlers,
    cast: (pattern: string) => kernel.cast(NAME, { pattern, data: undefined }),
    findings: async () => (await swarm.settle(view.overview())).findings,
    trouble: async () => troubleOf((await swarm.settle(view.name(NAME))) as NameView, 0),
  };
}

it('names a hung handler that messages wait for, until its worker is restarted', async () => {
  const { swarm, kernel, cast, findings, trouble } = await withCart();
  for (const pattern of ['hang', 'add', 'add']) cast(pattern);
  await swarm.advance(2_000);
  expect([await findings(), await trouble()]).toEqual([[], []]);
  await swarm.advance(2_000);
  expect(await findings()).toMatchObject([{ level: 'watch' }]);
  await swarm.advance(70_000);
  const text = expect.stringMatching(/has 2 messages.*Its handler "hang" is running/);
  const remedy = [expect.stringContaining(`nestjs-swarm restart 'ann'\\''s cart'`)];
  expect(await findings()).toEqual([
    {
      level: 'act',
      title: '1 Cart worker is stuck or too slow',
      text: [{ name: NAME }, ' on ', { node: kernel.explain(NAME).node }, ': ', text],
      remedy,
    },
  ]);
  expect(await trouble()).toMatchObject([{ level: 'act', text: [text], remedy }]);
  await swarm.settle(kernel.restart(NAME, {}));
  await swarm.advance(2_000);
  expect([(await findings()).filter(({ level }) => level !== 'note'), await trouble()]).toEqual([[], []]);
});
