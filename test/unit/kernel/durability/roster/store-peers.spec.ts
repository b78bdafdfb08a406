import { expect, it, vi } from 'vitest';
import { storePeers } from '../../../../../lib/discovery/index.js';
import type { StoreBackend } from '../../../../../lib/stores/index.js';
import { memoryStore } from '../../../../../lib/testing/index.js';
import { KernelSwarm, type KernelSwarmNode } from '../../assembly/support/kernel-swarm.js';

const ROSTER = '@roster:test';

function clusterWith(store = memoryStore() as StoreBackend) {
  const swarm = new KernelSwarm();
  const boot = (port: number, hosting = true) =>
    swarm.boot({ port, store, hosting, discovery: [storePeers()] });
  return { swarm, store, boot };
}

const isUp = ({ kernel }: KernelSwarmNode): boolean => kernel.self.status === 'up';

it('never lets two nodes that start together come up apart, also after a crash of all', async () => {
  const { swarm, boot } = clusterWith();
  for (const first of [7000, 7010]) {
    const nodes = [0, 1, 2, 3, 4].map((index) => boot(first + index));
    await swarm.scheduler.advance(1);
    await swarm.until(() => {
      expect(nodes.filter((node) => isUp(node) && node.kernel.nodes().length === 1).length).toBeLessThan(2);
      return nodes.every((node) => isUp(node) && node.kernel.nodes().length === nodes.length);
    });
    await swarm.scheduler.advance(3_000);
    for (const node of nodes) swarm.crash(node);
  }
});

it('lets a client-only node find a host that starts later', async () => {
  const { swarm, boot } = clusterWith();
  const client = boot(7000, false);
  await swarm.settle(client.started);
  boot(7001);
  await swarm.settle(client.kernel.ready({ nodes: 2 }));
});

it.each(['works', 'has failed since'])(
  "doesn't join the nodes in a restored backup if their store %s",
  async (fate) => {
    const { swarm, store, boot } = clusterWith();
    await swarm.settle(boot(7000).started);
    const [row] = await store.read(ROSTER, ['roster'], true);
    const restored = memoryStore() as StoreBackend;
    await restored.claim(ROSTER, [{ ...row!, insert: row }]);
    await restored.save(ROSTER, [{ ...row!, state: row!.state!, dueAt: null }]);
    if (fate !== 'works') {
      await swarm.scheduler.advance(2_000);
      for (const method of ['read', 'save'] as const)
        vi.spyOn(store, method).mockRejectedValue(new Error('down'));
    }
    const staging = swarm.boot({ port: 7001, store: restored, discovery: [storePeers()] });
    await swarm.scheduler.advance(20_000);
    expect([isUp(staging), staging.kernel.nodes().length]).toEqual([true, 1]);
  },
);

it('stays joining until the database accepts the roster', async () => {
  const { swarm, store, boot } = clusterWith();
  const claim = store.claim.bind(store);
  const policy = vi
    .spyOn(store, 'claim')
    .mockImplementation((cluster, requests) =>
      cluster === ROSTER ? Promise.reject(new Error('permission denied')) : claim(cluster, requests),
    );
  const nodes = [boot(7000), boot(7001)];
  await swarm.scheduler.advance(20_000);
  expect(nodes.map(isUp)).toEqual([false, false]);
  policy.mockRestore();
  await swarm.settle(Promise.all(nodes.map(({ kernel }) => kernel.ready({ nodes: 2 }))));
});
