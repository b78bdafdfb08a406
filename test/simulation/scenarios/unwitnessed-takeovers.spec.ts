// A node starts a stored worker from an outdated row, although it has neither lost a peer nor been paused.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook, storedGroups } from '../harness/notebook.js';

it.each(['pause', 'partition'])(
  "ignores the groups of a row whose host's %s began before this node started",
  async (fault) => {
    const { swarm, host, successor, third, until } = await startNotebook(
      { isStored: true, idleMs: 60_000 },
      { isReleased: (index) => index === 0 },
    );
    if (fault === 'pause') swarm.pause(host);
    else for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    await swarm.settle(partsOf(successor).host.sleepEarly(NAME));
    await swarm.settle(swarm.stop(successor));
    await swarm.settle(swarm.boot(7001).started);
    if (fault === 'pause') swarm.resume(host);
    else swarm.network.heal();
    await until(() => swarm.visibleRow(third, NAME)?.node === host.kernel.self.id);
    await swarm.settle(swarm.stop(host));
    await swarm.advance(30_000);
    expect(storedGroups(swarm)).toEqual(['g']);
  },
);

it('keeps a change that the latest release saved before its first link', async () => {
  const { swarm, host, until, call } = await startNotebook(
    { isStored: true, idleMs: 60_000 },
    { rejectsRoster: true, isReleased: (index) => index === 3 },
  );
  for (const { key } of swarm.nodes) swarm.network.cut(key, host.key.replace('7000', '7003'));
  const { node: old, started } = swarm.boot();
  await swarm.settle(started);
  await swarm.advance(1_000);
  await swarm.settle(old.kernel.joinGroup('g', NAME));
  await swarm.advance(1_000);
  expect(storedGroups(swarm)).toEqual(['g']);
  await swarm.settle(partsOf(old).host.sleepEarly(NAME));
  swarm.network.heal();
  await until(() => swarm.isFormed);
  await call('add', 'second');
  await swarm.advance(30_000);
  expect(storedGroups(swarm)).toEqual(['g']);
});
