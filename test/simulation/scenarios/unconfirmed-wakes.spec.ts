// A wake through `ref()` starts as a new registration, until it finds the stored one. If its node seems to fail in that
// moment, the other nodes restart a registration that the store has never had.
import { expect, it } from 'vitest';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { failRepeatedly, NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';
import type { SimulationOptions } from '../harness/simulated-swarm.js';

const READ = { pattern: 'read', data: 0, timeoutMs: 20_000, chain: [] };
const WAKE = { ...READ, timeoutMs: 5_000, starter: { missing: { type: 'Notebook', args: undefined } } };

/** Crashes the host during a wake. Returns at the end of a store outage, while the new registration is suspended. */
async function crashDuringWake(options: Partial<SimulationOptions> = {}) {
  const notebook = await startNotebook({ isStored: true, idleMs: 1_500 }, options);
  const { swarm, host, third, until } = notebook;
  const { registration } = swarm.visibleRow(third, NAME)!;
  await until(() => !swarm.visibleRow(third, NAME));
  const release = swarm.database.stall(host.key);
  void outcomeOf(host.kernel.call(NAME, WAKE));
  await until(() => swarm.visibleRow(third, NAME) !== undefined);
  swarm.database.isAway = true;
  swarm.crash(host);
  release();
  await swarm.advance(6_000);
  await until(() => swarm.visibleRow(third, NAME)?.isSuspended === true);
  swarm.database.isAway = false;
  return { ...notebook, registration };
}

it("keeps the stored state if such a registration outlives the real one's node", async () => {
  const { swarm, host, successor, third, call, until } = await startNotebook({
    isStored: true,
    idleMs: 1_500,
  });
  await until(() => !swarm.visibleRow(third, NAME));
  const release = swarm.database.stall(host.key);
  void outcomeOf(host.kernel.call(NAME, WAKE));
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

it.each([0, 100, 500, 900])(
  'ends such a registration of a deleted worker after a partition that began %i ms into the wake',
  async (ms) => {
    const { swarm, host, successor, third, call, until } = await startNotebook({
      isStored: true,
      idleMs: 1_500,
    });
    await until(() => !swarm.visibleRow(third, NAME));
    const release = swarm.database.stall(host.key);
    const woken = host.kernel.call(NAME, WAKE);
    await until(() => swarm.visibleRow(third, NAME) !== undefined);
    await swarm.advance(ms);

    for (const { key } of [host, successor]) swarm.network.cut(third.key, key);
    swarm.database.unreachable.add(third.key);
    release();
    expect(await swarm.settle(woken)).toEqual(['first']);
    await swarm.advance(6_000);
    expect(swarm.visibleRow(third, NAME)?.node).toBe(third.kernel.self.id);
    expect(await swarm.settle(host.kernel.unregister(NAME))).toBe(true);

    swarm.network.heal();
    swarm.database.unreachable.clear();
    await swarm.advance(60_000);
    expect(swarm.database.table.has(NAME)).toBe(false);
    expect(swarm.nodes.flatMap((node) => partsOf(node).index.rowsOf(NAME))).toEqual([]);
    expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
  },
);

it.each([0, 1, 2, 3, 5, 8, 13])(
  'creates a new worker for a call whose host crashed before the insert, with seed %i',
  async (seed) => {
    const { swarm, host, third, until } = await startNotebook({ isStored: true }, { seed });
    await swarm.settle(third.kernel.unregister(NAME));
    const release = swarm.database.stall(host.key);
    const replied = third.kernel.call(NAME, { ...WAKE, pattern: 'add', data: 'a', timeoutMs: 15_000 });
    await until(() => swarm.visibleRow(third, NAME)?.statusName === 'starting');
    swarm.crash(host);
    release();
    expect(await swarm.settle(replied)).toEqual(['a']);
  },
);

it('applies joinGroup() to the stored worker', async () => {
  const { swarm, third, call } = await crashDuringWake();
  await swarm.settle(third.kernel.joinGroup('new', NAME));
  expect([await call('read'), third.kernel.lookup(NAME)?.groups]).toEqual([['first'], ['new']]);
});

it('unregisters the stored worker through its ref', async () => {
  const { swarm, third, call, registration } = await crashDuringWake();
  expect(await swarm.settle(third.kernel.unregister(NAME, registration))).toBe(true);
  expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
});

it.each(['name', 'ref'])('unregisters the stored worker by %s while no node can host it', async (by) => {
  const { swarm, third, call, registration } = await crashDuringWake({
    nodesAt: (port) => ({ hosting: port === 7000 }),
  });
  expect(await swarm.settle(third.kernel.unregister(NAME, by === 'ref' ? registration : undefined))).toBe(
    true,
  );
  await swarm.settle(swarm.boot(7000).started);
  await swarm.advance(1_000);
  expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
});

it("keeps a member in its groups if such a registration outlives the member's node", async () => {
  const supervision = { restart: 'transient', maxRestarts: 0, withinMs: 60_000 } as const;
  const { swarm, host, successor, third, send, until } = await startNotebook({ isStored: true, supervision });
  await swarm.settle(third.kernel.joinGroup('readers', NAME));
  // A member sleeps only after it has failed.
  swarm.database.rejects = ({ state }) => state?.includes('forbidden') === true;
  void send('add', 'forbidden');
  await until(() => !swarm.visibleRow(host, NAME));
  const release = swarm.database.stall(host.key);
  void outcomeOf(host.kernel.call(NAME, WAKE));
  await until(() => swarm.visibleRow(third, NAME)?.statusName === 'starting');

  for (const { key } of [host, successor]) swarm.network.cut(third.key, key);
  const releaseThird = swarm.database.stall(third.key);
  release();
  await swarm.advance(6_000);
  swarm.network.heal();
  await until(() => partsOf(successor).index.hasSeveralRows(NAME));
  swarm.crash(host, true);
  await until(() => !partsOf(successor).index.hasSeveralRows(NAME));
  await swarm.advance(500);
  const replies = successor.kernel.multiCall('readers', READ);
  releaseThird();
  expect(await swarm.settle(replies)).toMatchObject([{ value: ['first'] }]);
});

it('locates the stored worker instead of such a registration', async () => {
  const { swarm, third, call } = await crashDuringWake();
  const located = await swarm.settle(third.kernel.locate(NAME, {}));
  expect(await swarm.settle(third.kernel.unregister(NAME, located!.registration))).toBe(true);
  expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
});

it('locates the stored worker for a worker that may not wait for the wake', async () => {
  const { swarm, host, third, until } = await startNotebook({ isStored: true, idleMs: 1_500 });
  const { registration } = swarm.visibleRow(third, NAME)!;
  await until(() => !swarm.visibleRow(third, NAME));
  swarm.database.stall(host.key);
  void outcomeOf(host.kernel.call(NAME, WAKE));
  await until(() => swarm.visibleRow(third, NAME)?.statusName === 'starting');
  expect(await swarm.settle(partsOf(third).lookup.locate(NAME, 5_000, false))).toMatchObject({
    registration,
  });
});

it('locates a suspended worker during a store outage', async () => {
  const { swarm, third } = await crashDuringWake();
  swarm.database.isAway = true;
  expect(await swarm.settle(third.kernel.locate(NAME, {}), 1_100)).toMatchObject({ name: NAME });
});

it("doesn't locate another class's row for a worker without a host", async () => {
  const stored = workerType('Notebook', {
    isStored: true,
    idleMs: 1_000,
    fields: [{ key: 'notes', name: 'notes' }],
    create: () => ({ notes: [] }),
  });
  const plain = workerType('Plain', { isStored: false });
  const { swarm, third, until } = await startNotebook(
    { isStored: true },
    {
      isUnused: true,
      definitions: ({ key }) => new Map([key.endsWith(':7003') ? ['Plain', plain] : ['Notebook', stored]]),
    },
  );
  await until(() => !swarm.visibleRow(third, NAME));
  const { node, started } = swarm.boot();
  await swarm.settle(started);
  await swarm.advance(3_000);
  await swarm.settle(node.kernel.register(NAME, 'Plain', undefined, {}));
  await swarm.advance(3_000);
  swarm.crash(node);
  await swarm.advance(15_000);
  const { type, registration } = swarm.visibleRow(third, NAME)!;
  expect(type).toBe('Plain');
  expect(await swarm.settle(third.kernel.locate(NAME, {}))).toMatchObject({ type, registration });
});

it('keeps the timeout of locate() if the store hangs', async () => {
  const notebook = await startNotebook({ isStored: true });
  const { swarm, third } = notebook;
  await failRepeatedly(notebook, 2);
  swarm.database.stall(third.key);
  const before = swarm.now;
  expect(await swarm.settle(third.kernel.locate(NAME, { timeoutMs: 100 }))).toMatchObject({ name: NAME });
  expect(swarm.now - before).toBeLessThan(110);
});

it("doesn't create a deleted worker again for a call that has been handled", async () => {
  const { swarm, host, successor, third, call, until } = await startNotebook({
    isStored: true,
    idleMs: 1_500,
  });
  await swarm.settle(third.kernel.unregister(NAME));
  await swarm.advance(5_000);
  // The host's registration waits for its peers, while the worker replies and falls asleep.
  const replied = host.kernel.call(NAME, { ...WAKE, pattern: 'add', data: 'a' });
  await until(() => swarm.visibleRow(successor, NAME) !== undefined);
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  expect(await swarm.settle(replied)).toEqual(['a']);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  expect(await swarm.settle(third.kernel.unregister(NAME))).toBe(true);
  swarm.network.heal();
  await swarm.advance(30_000);
  expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
});
