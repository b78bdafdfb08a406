// A host is paused before its worker has saved anything. The successor saves the worker's first state and groups.
import { describe, expect, it } from 'vitest';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

/** Resumes a host whose first start is still running, after the successor has fallen asleep in the group "new". */
async function resumeFirstStart(storeDelayMs: number) {
  let starts = 0;
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  const notebook = await startNotebook(
    { isStored: true, idleMs: 600_000, start: () => (++starts === 2 ? released : undefined) },
    { isUnused: true },
  );
  const { swarm, host, successor, third, call, until } = notebook;
  await swarm.settle(third.kernel.unregister(NAME));
  await swarm.advance(2_000);
  void outcomeOf(third.kernel.register(NAME, 'Notebook', undefined, {}));
  await until(() => starts === 2);
  await swarm.advance(200);
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await call('add', 'saved');
  await swarm.settle(third.kernel.joinGroup('new', NAME));
  await swarm.settle(partsOf(successor).host.sleepEarly(NAME));
  await until(() => swarm.visibleRow(third, NAME) === undefined);
  swarm.database.delayMs = (key) => (key === host.key ? storeDelayMs : 0);
  swarm.resume(host);
  return { ...notebook, release };
}

it("keeps the successor's state if the start fails after its node has claimed the row back", async () => {
  const { swarm, host, call, release } = await resumeFirstStart(1_500);
  await swarm.advance(300);
  void outcomeOf(host.kernel.leaveGroup('new', NAME));
  await swarm.advance(5_700);
  release();
  await swarm.advance(2_000);
  swarm.database.delayMs = () => 0;
  await swarm.advance(40_000);
  expect(await call('read')).toEqual(['saved']);
});

const changes = [
  ['joinGroup', 'other', ['new', 'other']],
  ['leaveGroup', 'new', []],
] as const;

it.each(changes)('applies %s() that arrives during the outdated start', async (method, group, groups) => {
  const { swarm, host, third, call, release } = await resumeFirstStart(0);
  const changed = host.kernel[method](group, NAME);
  await swarm.advance(1_000);
  release();
  await swarm.settle(changed);
  await swarm.advance(30_000);
  expect(await call('read')).toEqual(['saved']);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(groups);
});

const withoutState = {
  isStored: true,
  fields: undefined,
  create: () => ({}),
  handler: (pattern) => ({
    accepts: 'message' as const,
    async invoke(_instance, _data, { worker }) {
      if (pattern === 'enter') void worker.join('a');
      if (pattern === 'enter' || pattern === 'remind') worker.remind('never', { inMs: 1e9 });
      if (pattern === 'exit') await worker.leave('a');
      if (pattern === 'rejoin') await Promise.all([worker.leave('a'), worker.join('a')]);
      return 'done';
    },
  }),
} satisfies Parameters<typeof startNotebook>[0];

it.each(changes)(
  'applies %s() after the successor has set the first reminder',
  async (method, group, groups) => {
    const { swarm, host, successor, third, call, until } = await startNotebook(withoutState, {
      isUnused: true,
    });
    swarm.pause(host);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await call('remind');
    await swarm.settle(third.kernel.joinGroup('new', NAME));
    swarm.crash(successor);
    swarm.crash(third);
    swarm.resume(host);
    await swarm.settle(host.kernel[method](group, NAME));
    await swarm.advance(30_000);
    expect(swarm.visibleRow(host, NAME)!.groups).toEqual(groups);
  },
);

it('checks a linearizable worker without state on a host that had no reason for doubt', async () => {
  const { swarm, host, successor, third, call, until } = await startNotebook(
    { ...withoutState, isLinearizable: true },
    { isUnused: true, canSuspend: true },
  );
  await swarm.advance(20_000);
  swarm.suspend(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await call('remind');
  swarm.resume(host);
  await swarm.settle(host.kernel.joinGroup('a', NAME));
  await swarm.advance(60_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['a']);
});

describe('a worker without state, on a node in doubt', () => {
  async function startInDoubt(seed = 1) {
    const notebook = await startNotebook(withoutState, { isUnused: true, seed });
    const { swarm, host, successor, third } = notebook;
    await swarm.advance(10_000);
    swarm.pause(successor);
    await swarm.advance(2_000);
    expect(partsOf(host).claimChecks!.isInDoubt).toBe(true);
    return { ...notebook, groups: () => swarm.visibleRow(third, NAME)!.groups };
  }

  it('keeps the order of its changes around its first reminder', async () => {
    const { swarm, call, groups } = await startInDoubt();
    expect([await call('enter'), await call('exit')]).toEqual(['done', 'done']);
    await swarm.advance(3_000);
    expect(groups()).toEqual([]);
  });

  it.each([1, 2, 3, 4])('changes its groups in order when an outage begins (seed %i)', async (seed) => {
    const { swarm, call, groups } = await startInDoubt(seed);
    swarm.database.isAway = true;
    expect(await call('rejoin')).toBe('done');
    await swarm.advance(1_000);
    expect(groups()).toEqual(['a']);
  });
});
