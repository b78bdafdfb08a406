// A side without a quorum can reach the store, but has no registry row for a worker that was asleep when the partition began.
import { expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/index.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

it.each(['asleep', 'running'])("doesn't let a minority delete a stored worker that's %s", async (status) => {
  const { swarm, host, successor, third, call } = await startNotebook({
    strategy: staticQuorumRing({ size: 2 }),
    isStored: true,
    idleMs: 10_000,
  });
  await swarm.advance(15_000);
  for (const { key } of [host, successor]) swarm.network.cut(third.key, key);
  await swarm.advance(11_000);
  if (status === 'running') await call('read', '', host);
  expect(await swarm.settle(outcomeOf(third.kernel.unregister(NAME)))).toBe('ERR_SWARM_NO_NODE_AVAILABLE');
  expect(await call('add', 'second', host)).toEqual(['first', 'second']);
  swarm.network.heal();
  await swarm.advance(25_000);
  expect(await swarm.settle(third.kernel.unregister(NAME))).toBe(true);
});

it('deletes a sleeping worker while new nodes wait for the seats of nodes that have left', async () => {
  const { swarm, host, successor, third } = await startNotebook({
    strategy: staticQuorumRing({ size: 2 }),
    isStored: true,
    idleMs: 10_000,
  });
  await swarm.settle(Promise.all([swarm.boot().started, swarm.boot().started]));
  await swarm.advance(15_000);
  await swarm.settle(Promise.all([swarm.stop(host), swarm.stop(successor)]));
  await swarm.advance(100);
  expect(partsOf(third).placements.isBelowQuorum('Notebook')).toBe(true);
  expect(await swarm.settle(outcomeOf(third.kernel.unregister(NAME)))).toBe(true);
  expect(swarm.database.table.has(NAME)).toBe(false);
});
