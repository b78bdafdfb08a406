// Tests the findings about workers that are running but unwell, in virtual time.
import { expect, it, onTestFinished, vi } from 'vitest';
import { LiveSwarmView } from '../../../lib/dashboard/swarm-view.js';
import type { NameView } from '../../../lib/dashboard/swarm-view.interface.js';
import { troubleOf } from '../../../lib/dashboard/text/worker-trouble.js';
import { ring } from '../../../lib/kernel/distribution/index.js';
import type {
  HandlerEntry,
  WorkerDefinition,
} from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { StoreError, WorkerStore } from '../../../lib/stores/index.js';
import { monitorNode } from '../../simulation/harness/monitor-node.js';
import { SimulatedSwarm } from '../../simulation/harness/simulated-swarm.js';
import { until } from '../support/swarm-view.js';

const NAME = "ann's cart";

/** Starts a cluster with one `Cart`. The first node serves the view, and hosts nothing. */
async function withCart(more: Partial<WorkerDefinition> = {}, hosts = 2) {
  const handlers: Record<string, HandlerEntry['invoke']> = {
    hang: () => new Promise(() => undefined),
    add: (cart) => ++(cart as { total: number }).total,
    expire: () => Promise.reject(new Error('the mailer is down')),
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
    // A restart waits five seconds for a hung handler, and the queued casts wait for the default timeout.
    kernel: { strategy: ring(), callTimeoutMs: 15_000 },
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
  expect([await findings(), await trouble()]).toEqual([[], []]);
  expect(
    await swarm.settle(
      kernel.call(NAME, { pattern: 'add', data: undefined, chain: [], timeoutMs: undefined }),
    ),
  ).toBe(3);
});

it("names a worker whose saves fail while the store is available, until it's saved", async () => {
  const { swarm, cast, findings } = await withCart({ isStored: true });
  const save = vi.spyOn(WorkerStore.prototype, 'save');
  onTestFinished(() => save.mockRestore());
  save.mockImplementation(async (requests) =>
    requests.map(
      () => new StoreError('PostgreSQL', 'save', [NAME], new Error('the row is locked'), 'locked'),
    ),
  );
  cast('add');
  await swarm.advance(30_000);
  expect(await findings()).toMatchObject([
    {
      level: 'act',
      title: 'The state of 1 worker cannot be saved',
      text: expect.arrayContaining([{ name: NAME }, expect.stringContaining('row is locked')]),
    },
  ]);
  save.mockRestore();
  await swarm.advance(10_000);
  expect(await findings()).toEqual([]);
});

it('names a worker whose state has too few replicas, until a node joins', async () => {
  const { swarm, cast, findings } = await withCart({}, 1);
  cast('add');
  await swarm.advance(3_000);
  expect(await findings()).toMatchObject([
    {
      level: 'note',
      title: 'The state of 1 worker has too few replicas',
      text: expect.arrayContaining([{ name: NAME }]),
    },
  ]);
  monitorNode(swarm.boot().node);
  await swarm.advance(20_000);
  expect(await findings()).toEqual([]);
});

it.each([
  ['replicated', {}],
  ['sleeping', { isStored: true, idleMs: 100 }],
])("reports a %s worker's failing reminder, until it succeeds", async (kind, more) => {
  const { swarm, kernel, handlers, findings, trouble } = await withCart({
    ...more,
    onCreate: (_cart, context) => context.remind('expire', { inMs: 10_000 }),
  });
  expect(await findings()).toEqual([]);
  await swarm.advance(600_000);
  if (kind === 'sleeping') await until(swarm, 'it sleeps', () => kernel.explain(NAME).node === undefined);
  const text = expect.stringMatching(/^Its “expire” reminder has failed \d+ times in a row/);
  expect(await findings()).toMatchObject([
    { level: 'watch', title: '1 reminder is failing', text: [{ name: NAME }, ': ', text] },
  ]);
  expect(await trouble()).toMatchObject([{ text: [text] }]);
  handlers['expire'] = () => undefined;
  await swarm.advance(310_000);
  expect([await findings(), await trouble()]).toEqual([[], []]);
});
