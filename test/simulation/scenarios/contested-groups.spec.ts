// A worker's groups change while it has two activations, and the conflict's winner can still change.
import { expect, it, vi } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { Row } from '../../../lib/kernel/registry/row.js';
import { FrameKind } from '../../../lib/protocol/frame.js';
import { rowContentOf } from '../../../lib/protocol/row-content.js';
import { failRepeatedly, NAME, partsOf, startNotebook } from '../harness/notebook.js';

it.each([false, true])(
  'keeps group changes when the winner changes (replicated: %s)',
  async (isReplicated) => {
    let hangs = false;
    const starts: Array<() => void> = [];
    const start = () => (hangs ? new Promise<void>((resolve) => starts.push(resolve)) : undefined);
    const notebook = await startNotebook({ isReplicated, start });
    const { swarm, host, third, until } = notebook;
    await swarm.settle(third.kernel.joinGroup('old', NAME));
    hangs = true;
    await failRepeatedly(notebook, 1);
    await until(() => starts.length === 1);
    swarm.pause(host);
    await until(() => starts.length === 2);
    hangs = false;
    swarm.resume(host);
    const changed = Promise.all([host.kernel.joinGroup('new', NAME), host.kernel.leaveGroup('old', NAME)]);
    let isAcknowledged = false;
    void changed.then(() => (isAcknowledged = true));
    await swarm.scheduler.runUntil(() => isAcknowledged, 30);
    starts[1]!();
    await swarm.settle(changed);

    await swarm.advance(20_000);
    expect(swarm.ownRows(NAME)).toHaveLength(1);
    expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['new']);
  },
);

it("doesn't go back to an earlier successor's groups once the latest one has yielded", async () => {
  const { swarm, host, successor, third, until } = await startNotebook({});
  const { node: fourth, started } = swarm.boot(7003, { hosting: false });
  await swarm.settle(started);
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(fourth.kernel.joinGroup('old', NAME));
  const earlier = rowContentOf(partsOf(successor).rows.get(NAME)!);
  swarm.crash(successor);
  await until(() => partsOf(third).rows.get(NAME)?.isRunning === true);
  await swarm.settle(
    Promise.all([fourth.kernel.joinGroup('new', NAME), fourth.kernel.leaveGroup('old', NAME)]),
  );
  swarm.resume(host);
  const { rows, index, conflicts } = partsOf(host);
  await until(() => rows.get(NAME)!.groups.join() === 'new');
  // A peer that missed the second failover can still pass on the first successor's orphan.
  const orphan = new Row(earlier, 'crashed');
  orphan.orphaned = true;
  index.add(orphan);
  conflicts.missedGroups.apply(NAME);
  expect(rows.get(NAME)!.groups).toEqual(['new']);
});

it("applies a successor's join before a leave that waited for the stall", async () => {
  const { swarm, links, host, successor, third, until } = await startNotebook({});
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  // The stall can end before the conflict is checked, and before the successor has made its offer.
  const conflicts = partsOf(host).conflicts as unknown as { resolveAll(): void };
  const check = vi.spyOn(conflicts, 'resolveAll').mockImplementation(() => undefined);
  links.lose = ({ kind }) => kind === FrameKind.StateOffer;
  swarm.resume(host);
  await swarm.settle(host.kernel.leaveGroup('g', NAME));
  links.lose = () => false;
  check.mockRestore();
  conflicts.resolveAll();
  await swarm.advance(30_000);
  expect(swarm.ownRows(NAME)).toHaveLength(1);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual([]);
});

it('keeps a change that reaches a resumed winner just before it fails', async () => {
  const slow = promiseWithResolvers<void>();
  const notebook = await startNotebook({
    handler: (pattern) => ({
      accepts: 'message',
      invoke: () => (pattern === 'slow' ? slow.promise : undefined),
    }),
  });
  const { swarm, host, successor, third, until, send } = notebook;
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  // The successor can't yield until its handler has returned.
  void send('slow');
  await swarm.advance(50);
  swarm.resume(host);
  await swarm.settle(host.kernel.joinGroup('g', NAME));
  await failRepeatedly(notebook, 1);
  slow.resolve();
  await swarm.advance(10_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});

it('copies more changes after a pause than a row can list', async () => {
  const { swarm, host, successor, third, until } = await startNotebook({});
  await swarm.settle(third.kernel.joinGroup('old', NAME));
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  const groups = Array.from({ length: 100 }, (_, at) => `g${at}`);
  await swarm.settle(third.kernel.leaveGroup('old', NAME));
  await swarm.settle(Promise.all(groups.map((group) => third.kernel.joinGroup(group, NAME))));
  swarm.resume(host);
  await swarm.settle(host.kernel.leaveGroup('g0', NAME));
  await swarm.advance(10_000);
  const row = swarm.visibleRow(third, NAME)!;
  expect(row.groups.toSorted()).toEqual(groups.slice(1).toSorted());
  expect(row.groupStamps!.changes.length).toBeLessThanOrEqual(32);
});

it.each([false, true])(
  'keeps the latest change of each group after a partition (replicated: %s)',
  async (isReplicated) => {
    const { swarm, host, successor, third, until } = await startNotebook({ isReplicated });
    for (const group of ['left', 'rejoined']) await swarm.settle(third.kernel.joinGroup(group, NAME));
    for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await until(() => partsOf(host).members.peerCount === 0);
    await swarm.settle(host.kernel.joinGroup('older side', NAME));
    await swarm.settle(third.kernel.joinGroup('newer side', NAME));
    await swarm.settle(third.kernel.leaveGroup('left', NAME));
    await swarm.settle(third.kernel.leaveGroup('rejoined', NAME));
    // The worker is still a member on this side.
    await swarm.settle(host.kernel.joinGroup('rejoined', NAME));
    swarm.network.heal();
    await swarm.advance(20_000);
    expect(swarm.ownRows(NAME)).toHaveLength(1);
    expect(swarm.visibleRow(third, NAME)!.groups.toSorted()).toEqual([
      'newer side',
      'older side',
      'rejoined',
    ]);
  },
);

it('keeps a burst of joins that a winner acknowledges beside a starting rival before it fails', async () => {
  const rivalStart = promiseWithResolvers<void>();
  let starts = 0;
  const notebook = await startNotebook({
    start: () => [undefined, rivalStart.promise, new Promise(() => undefined)][starts++],
  });
  const { swarm, host, third, until, links } = notebook;
  swarm.pause(host);
  await until(() => starts === 2);
  links.lose = ({ kind }) => kind === FrameKind.StateOffer;
  swarm.resume(host);
  const groups = Array.from({ length: 40 }, (_, at) => `g${at}`).toSorted();
  await until(() => partsOf(host).index.hasSeveralRows(NAME) && !partsOf(host).membership.stall.isStalled);
  await swarm.advance(300);
  await swarm.settle(Promise.all(groups.map((group) => host.kernel.joinGroup(group, NAME))));
  await failRepeatedly(notebook, 1);
  rivalStart.resolve();
  links.lose = () => false;
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, NAME)!.groups.toSorted()).toEqual(groups);
});

it('keeps a join although a successor on the previous release gets a newer token without it', async () => {
  const slow = promiseWithResolvers<void>();
  const { swarm, host, successor, third, until, send } = await startNotebook(
    {
      handler: (pattern) => ({
        accepts: 'message',
        invoke: () => (pattern === 'slow' ? slow.promise : undefined),
      }),
    },
    { isReleased: (index) => index === 1 },
  );
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.advance(200);
  void send('slow');
  await swarm.advance(50);
  swarm.resume(host);
  await swarm.advance(500);
  await swarm.settle(host.kernel.joinGroup('g', NAME));
  // The successor wins while its rival is down.
  swarm.pause(host);
  await swarm.advance(9_000);
  slow.resolve();
  await swarm.advance(500);
  swarm.resume(host);
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});
