// While a host is paused, its stored worker leaves its group elsewhere, and falls asleep. No row then shows that the
// host's groups are outdated.
import { afterEach, describe, expect, it, vi } from 'vitest';
import { WorkerStore } from '../../../lib/stores/index.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

async function startOutdatedHost(isSuspended: boolean) {
  const { swarm, host, successor, third, call, until } = await startNotebook({
    isStored: true,
    idleMs: 600_000,
  });
  await swarm.settle(third.kernel.joinGroup('old', NAME));
  const { supervisor, rows } = partsOf(host);
  if (isSuspended) supervisor.claimLost(rows.get(NAME)!);
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(third.kernel.leaveGroup('old', NAME));
  await swarm.settle(partsOf(successor).host.sleepEarly(NAME));
  await until(() => swarm.visibleRow(third, NAME) === undefined);
  swarm.resume(host);
  const finalGroups = async () => {
    await swarm.advance(20_000);
    await call('add', 'last');
    return swarm.visibleRow(third, NAME)!.groups;
  };
  return { swarm, host, finalGroups };
}

afterEach(() => void vi.restoreAllMocks());

const STATUSES = ['running', 'suspended'];

it.each(STATUSES)('keeps the newer groups if the worker was %s', async (status) => {
  const { finalGroups } = await startOutdatedHost(status === 'suspended');
  expect(await finalGroups()).toEqual([]);
});

it.each(STATUSES)('keeps the newer groups if the host hands off its %s worker', async (status) => {
  const { swarm, host, finalGroups } = await startOutdatedHost(status === 'suspended');
  await swarm.settle(swarm.stop(host));
  expect(await finalGroups()).toEqual([]);
});

it.each(STATUSES)('keeps a group that the %s worker joins as its host resumes', async (status) => {
  const { swarm, host, finalGroups } = await startOutdatedHost(status === 'suspended');
  await swarm.settle(host.kernel.joinGroup('newest', NAME));
  expect(await finalGroups()).toEqual(['newest']);
});

it.each(['paused', 'partitioned'])(
  'keeps the newer groups if a %s node fails over an outdated row',
  async (fault) => {
    const { swarm, host, successor, third, call, until } = await startNotebook({
      isStored: true,
      idleMs: 600_000,
    });
    await swarm.settle(third.kernel.joinGroup('old', NAME));
    await swarm.advance(2_000);
    if (fault === 'paused') swarm.pause(successor);
    else for (const { key } of [host, third]) swarm.network.cut(successor.key, key);
    await swarm.advance(10_000);
    await swarm.settle(third.kernel.leaveGroup('old', NAME));
    await swarm.settle(partsOf(host).host.sleepEarly(NAME));
    await until(() => swarm.visibleRow(third, NAME) === undefined);
    if (fault === 'paused') {
      for (const node of [host, third]) await swarm.settle(swarm.stop(node));
      swarm.resume(successor);
    } else swarm.network.heal();
    await swarm.advance(40_000);
    await call('add', 'last', successor);
    expect(swarm.visibleRow(successor, NAME)!.groups).toEqual([]);
  },
);

it('keeps the newer groups if a resumed node passes an outdated row to a new node', async () => {
  const { swarm, host, successor, third, call } = await startNotebook({ isStored: true, idleMs: 600_000 });
  await swarm.settle(third.kernel.joinGroup('old', NAME));
  await swarm.advance(2_000);
  swarm.pause(third);
  await swarm.advance(10_000);
  await swarm.settle(host.kernel.leaveGroup('old', NAME));
  await swarm.settle(partsOf(host).host.sleepEarly(NAME));
  await swarm.settle(swarm.stop(host));
  const { node, started } = swarm.boot(undefined, { weight: 100 });
  await swarm.settle(started);
  await swarm.settle(swarm.stop(successor));
  await swarm.advance(10_000);
  swarm.resume(third);
  await swarm.advance(40_000);
  await call('add', 'last', node);
  expect(swarm.visibleRow(node, NAME)!.groups).toEqual([]);
});

/** Restarts a member of "old", whose start then fails or hangs until `repair()`. */
async function startBroken(how: string) {
  let isBroken = false;
  let starts = 0;
  const notebook = await startNotebook({
    isStored: true,
    async start() {
      starts++;
      if (isBroken && how === 'suspended') throw new Error('broken');
      if (isBroken) await new Promise(() => undefined);
    },
  });
  const { swarm, host, third, until } = notebook;
  await swarm.settle(third.kernel.joinGroup('old', NAME));
  const { supervisor, rows } = partsOf(host);
  isBroken = true;
  supervisor.claimLost(rows.get(NAME)!);
  await until(() => starts === 2 && rows.get(NAME)!.isSuspended === (how === 'suspended'));
  return { ...notebook, repair: () => (isBroken = false) };
}

it('keeps a change of a worker that has just moved, and then fails over to a resumed node', async () => {
  const { swarm, host, successor, third, until } = await startNotebook({ isStored: true });
  const claim = vi.spyOn(WorkerStore.prototype, 'claim').mockRejectedValue(new Error('unavailable'));
  await swarm.settle(swarm.stop(host));
  const joined = outcomeOf(third.kernel.joinGroup('new', NAME));
  await swarm.advance(100);
  swarm.pause(third);
  swarm.crash(successor);
  claim.mockRestore();
  await swarm.advance(6_000);
  swarm.resume(third);
  await until(() => partsOf(third).rows.get(NAME)?.isRunning === true);
  const isAcknowledged = (await swarm.settle(joined)) === undefined;
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(isAcknowledged ? ['new'] : []);
});

it("doesn't acknowledge a change that the store can't save", async () => {
  const { swarm, third } = await startBroken('suspended');
  vi.spyOn(WorkerStore.prototype, 'save').mockRejectedValue(new Error('unavailable'));
  expect(await swarm.settle(outcomeOf(third.kernel.joinGroup('new', NAME)))).toMatch(/TIMEOUT/);
});

it.each(STATUSES)('lets a %s worker join a group while it starts on the target of a move', async (status) => {
  let group = 'a';
  const { swarm, host, third, call } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => worker.join(group),
  });
  const { supervisor, rows } = partsOf(host);
  group = 'b';
  if (status === 'suspended') supervisor.claimLost(rows.get(NAME)!);
  await swarm.settle(swarm.stop(host));
  expect(swarm.story.join()).toContain('1 worker(s) handed off');
  await call('add', 'last');
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['a', 'b']);
});

it('saves nothing when a member moves or restarts', async () => {
  const { swarm, host, successor, call } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => worker.join('a'),
  });
  await swarm.advance(10_000);
  const save = vi.spyOn(WorkerStore.prototype, 'save');
  await swarm.settle(swarm.stop(host));
  await call('read');
  swarm.crash(successor);
  await swarm.advance(10_000);
  expect(await call('read')).toEqual(['first']);
  expect(save.mock.calls.flatMap(([requests]) => requests).filter(({ name }) => name === NAME)).toEqual([]);
});

describe.each(['slow', 'unreachable'])('on a resumed host whose store is %s', (how) => {
  it.each([
    ['joinGroup', 'old', ['old']],
    ['joinGroup', 'new', ['new']],
  ] as const)("%s(%s) applies after the successor's change", async (method, group, groups) => {
    const { swarm, host, finalGroups } = await startOutdatedHost(false);
    const { database } = swarm;
    if (how === 'slow') database.delayMs = (key) => (key === host.key ? 1_500 : 0);
    else database.unreachable.add(host.key);
    await swarm.advance(300);
    const changed = host.kernel[method](group, NAME);
    await swarm.advance(2_500);
    database.delayMs = () => 0;
    database.unreachable.clear();
    await swarm.settle(changed);
    expect(await finalGroups()).toEqual(groups);
  });
});
