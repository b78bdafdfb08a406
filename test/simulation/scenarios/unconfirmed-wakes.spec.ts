// A wake through `ref()` starts as a new registration, until it finds the stored one. If its node seems to fail in that
// moment, the other nodes restart a registration that the store has never had.
import { expect, it } from 'vitest';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

it("keeps the stored state if such a registration outlives the real one's node", async () => {
  const { swarm, host, successor, third, call, until } = await startNotebook({
    isStored: true,
    idleMs: 1_500,
  });
  await until(() => !swarm.visibleRow(third, NAME));
  const release = swarm.database.stall(host.key);
  const starter = { missing: { type: 'Notebook', args: undefined } };
  void outcomeOf(host.kernel.call(NAME, { pattern: 'read', data: 0, timeoutMs: 5_000, chain: [], starter }));
  await until(() => swarm.visibleRow(third, NAME) !== undefined);

  for (const { key } of [host, successor]) swarm.network.cut(third.key, key);
  swarm.database.unreachable.add(third.key);
  release();
  await swarm.advance(6_000);
  expect(swarm.visibleRow(third, NAME)?.node).toBe(third.kernel.self.id);

  // The real worker is running when its node crashes, before the two have been compared.
  swarm.network.heal();
  const seesBoth = () => partsOf(third).index.rowsOf(NAME).length > 1;
  for (let count = 0; count < 100 && !seesBoth(); count++) {
    await call('read', undefined, host);
    await swarm.scheduler.runUntil(seesBoth, 100);
  }
  await until(() => partsOf(third).members.isSynced(host.kernel.self.id));
  swarm.crash(host, true);
  swarm.database.unreachable.clear();
  await swarm.advance(10_000);
  expect(await call('read')).toEqual(['first']);
});
