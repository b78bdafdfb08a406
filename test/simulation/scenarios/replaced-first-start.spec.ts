// A host is paused before its worker has saved anything. The successor saves the worker's first state.
import { expect, it } from 'vitest';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

/** Resumes a host whose first start is still running, after the successor has fallen asleep. */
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
  ['joinGroup', 'new', ['new']],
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
