// A stored worker's groups change beside a node of 0.6.0, which also acknowledges changes that it hasn't saved.
import { describe, expect, it } from 'vitest';
import { rowContentOf } from '../../../lib/protocol/row-content.js';
import {
  failRepeatedly,
  NAME,
  outcomeOf,
  partsOf,
  startNotebook,
  storedGroups,
} from '../harness/notebook.js';

describe('a partitioned host whose successor runs the latest release', () => {
  /** Without a roster, both sides of the partition can claim the worker. */
  async function joinOnSuccessor() {
    const notebook = await startNotebook(
      { isStored: true },
      { rejectsRoster: true, isReleased: (index) => index === 1 },
    );
    const { swarm, host, successor, third, until } = notebook;
    for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    await swarm.advance(1_000);
    return notebook;
  }

  it.each([0, 3_000])("restarts with the store's groups after an outage of %i ms", async (outageMs) => {
    const notebook = await joinOnSuccessor();
    const { swarm, host, call } = notebook;
    swarm.database.unreachable.add(host.key);
    await failRepeatedly(notebook, 1);
    await swarm.advance(outageMs);
    swarm.database.unreachable.clear();
    await call('add', 'second', host);
    expect(storedGroups(swarm)).toEqual(['g']);
  });

  it("applies a change to the store's groups", async () => {
    const { swarm, host } = await joinOnSuccessor();
    await swarm.settle(host.kernel.joinGroup('other', NAME));
    expect(storedGroups(swarm)).toEqual(['g', 'other']);
  });

  it("keeps the store's groups under a newer token, as after an aborted move", async () => {
    const { swarm, host } = await joinOnSuccessor();
    const { rows, clock, host: workers } = partsOf(host);
    const row = rows.get(NAME)!;
    workers.resume(NAME, rows.replace(row, { ...rowContentOf(row), fence: clock.next() }).fence);
    await swarm.settle(host.kernel.joinGroup('other', NAME));
    expect(storedGroups(swarm)).toEqual(['g', 'other']);
  });

  it("restarts with the store's groups once the successor's row has arrived", async () => {
    const notebook = await joinOnSuccessor();
    const { swarm, host, successor, until } = notebook;
    swarm.database.unreachable.add(host.key);
    await failRepeatedly(notebook, 1);
    swarm.network.heal();
    await until(() => partsOf(host).index.rowsOf(NAME).length === 2);
    swarm.crash(successor);
    swarm.database.unreachable.clear();
    await swarm.advance(30_000);
    expect(storedGroups(swarm)).toEqual(['g']);
  });
});

it.each([0, 3_000])(
  "keeps a change that the latest release hasn't saved, after an outage of %i ms",
  async (outageMs) => {
    const notebook = await startNotebook({ isStored: true }, { isReleased: (index) => index === 0 });
    const { swarm, host, third } = notebook;
    for (const { key } of swarm.nodes) swarm.database.unreachable.add(key);
    await failRepeatedly(notebook, 1);
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    await swarm.advance(50);
    expect(storedGroups(swarm)).toEqual([]);
    swarm.crash(host);
    await swarm.advance(outageMs);
    swarm.database.unreachable.clear();
    await swarm.advance(30_000);
    expect(storedGroups(swarm)).toEqual(['g']);
  },
);

it('ignores the groups of an outdated row on a node of the latest release', async () => {
  const { swarm, host, successor, third, until } = await startNotebook(
    { isStored: true, idleMs: 60_000 },
    { rejectsRoster: true, isReleased: (index) => index === 0 },
  );
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  swarm.database.unreachable.add(host.key);
  await swarm.settle(partsOf(successor).host.sleepEarly(NAME));
  swarm.network.heal();
  await until(() => swarm.visibleRow(third, NAME)?.node === host.kernel.self.id);
  swarm.crash(host);
  await swarm.advance(30_000);
  expect(storedGroups(swarm)).toEqual(['g']);
});

it("keeps a change that the latest release hasn't saved, if a failed move has taken the claim", async () => {
  let nextStart: (() => Promise<void>) | undefined;
  let failStart: ((error: Error) => void) | undefined;
  const notebook = await startNotebook(
    { isStored: true, start: () => nextStart?.() },
    { isReleased: (index) => index === 0 },
  );
  const { swarm, host, third, until } = notebook;
  await failRepeatedly(notebook, 1);
  nextStart = () => new Promise((_resolve, reject) => (failStart = reject));
  const stopped = swarm.stop(host);
  await until(() => failStart !== undefined);
  nextStart = undefined;
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  expect(storedGroups(swarm)).toEqual([]);
  failStart!(new Error('it failed to start'));
  await swarm.settle(stopped);
  await swarm.advance(5_000);
  expect([storedGroups(swarm), swarm.visibleRow(third, NAME)!.groups]).toEqual([['g'], ['g']]);
});

it("restarts with the store's groups right after a suspension", async () => {
  const notebook = await startNotebook(
    { isStored: true },
    { canSuspend: true, isReleased: (index) => index === 1 },
  );
  const { swarm, host, successor, third, until } = notebook;
  swarm.suspend(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  await swarm.advance(10_000);
  swarm.resume(host);
  await swarm.settle(outcomeOf(host.kernel.restart(NAME)));
  await swarm.advance(10_000);
  expect(storedGroups(swarm)).toEqual(['g']);
});
