// The statement that inserts a worker's row reaches the database after its node has given up on it (guarantee P15).
// The simulated database has no insert deadline, like Redis without permission for TIME.
import { describe, expect, it } from 'vitest';
import { NAME, outcomeOf, startNotebook } from '../harness/notebook.js';

const NOT_FOUND = 'ERR_SWARM_WORKER_NOT_FOUND';

async function start(idleMs?: number) {
  const notebook = await startNotebook({ isStored: true, idleMs });
  const { swarm, third, until } = notebook;
  const { database } = swarm;
  const register = (args: string, timeoutMs?: number) =>
    outcomeOf(third.kernel.register(NAME, 'Notebook', args, { timeoutMs }).then(() => 'registered'));
  const unregister = async () => expect(await swarm.settle(third.kernel.unregister(NAME))).toBe(true);
  const release = database.holdNextInsert();
  /** Lets the held insert reach the database. */
  const land = async (): Promise<void> => {
    expect(database.table.has(NAME)).toBe(false);
    release();
    await until(() => database.table.has(NAME));
  };
  const expectDeleted = async (): Promise<void> => {
    await swarm.advance(1_000);
    expect([database.table.has(NAME), await notebook.call('read')]).toEqual([false, NOT_FOUND]);
  };
  return { ...notebook, database, register, unregister, release, land, expectDeleted };
}

/** Holds the insert of a registration that fails, while another one comes and goes. */
async function failedAndReplaced(timeoutMs?: number) {
  const race = await start();
  const { swarm, register, unregister, until } = race;
  await unregister();
  expect(await swarm.settle(register('late', timeoutMs))).toMatch(/^ERR_SWARM/);
  await until(() => swarm.ownRows(NAME).length === 0);
  expect(await swarm.settle(register('second'))).toBe('registered');
  await unregister();
  return race;
}

describe("a deleted name's late row", () => {
  it.each([
    ['statement', undefined],
    ['registration', 500],
  ])('is deleted if its %s has timed out', async (_, timeoutMs) => {
    const { land, expectDeleted } = await failedAndReplaced(timeoutMs);
    await land();
    await expectDeleted();
  });

  it('is deleted after a store outage', async () => {
    const { swarm, database, land, expectDeleted } = await failedAndReplaced();
    await land();
    database.isAway = true;
    await swarm.advance(3_000);
    database.isAway = false;
    await swarm.advance(2_000);
    await expectDeleted();
  });

  it('is deleted if its node has crashed', async () => {
    const { swarm, host, database, register, unregister, until, land, expectDeleted } = await start();
    await unregister();
    const registered = register('late');
    await until(() => database.nextInsert === undefined);
    swarm.crash(host);
    expect(await swarm.settle(registered)).toBe('registered');
    await unregister();
    await land();
    await expectDeleted();
  });

  it('is deleted if it was to replace a lost row', async () => {
    const { database, call, unregister, land, expectDeleted } = await start();
    database.table.delete(NAME);
    expect(await call('add', 'second')).toEqual(['first', 'second']);
    await unregister();
    await land();
    await expectDeleted();
  });

  it("doesn't keep the next registration from starting", async () => {
    const { swarm, database, register, land } = await failedAndReplaced();
    await land();
    expect(await swarm.settle(register('third'))).toBe('registered');
    await swarm.advance(1_000);
    expect(database.table.get(NAME)).toMatchObject({ args: '"third"' });
  });
});

it('keeps a late row that another node has claimed', async () => {
  const { swarm, successor, database, land } = await failedAndReplaced();
  await land();
  database.table.set(NAME, { ...database.table.get(NAME), node: successor.kernel.self.id });
  await swarm.advance(1_000);
  expect(database.table.has(NAME)).toBe(true);
});

it('keeps the row of a sleeping worker if the insert of an earlier attempt arrives late', async () => {
  const { swarm, host, successor, third, database, register, unregister, until, release } =
    await start(1_000);
  await unregister();
  await swarm.advance(100);
  // The jump gives the first attempt the higher fencing token.
  for (const { key } of [successor, third]) swarm.network.cutOneWay(host.key, key);
  host.clocks.wallAheadMs += 60_000;
  const registered = register('late', 60_000);
  await until(() => database.nextInsert === undefined);
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  expect(await swarm.settle(registered)).toBe('registered');
  await swarm.advance(10_000);
  expect(swarm.ownRows(NAME)).toEqual([]);
  release();
  await swarm.advance(5_000);
  expect(database.table.get(NAME)).toMatchObject({ args: '"late"' });
});
