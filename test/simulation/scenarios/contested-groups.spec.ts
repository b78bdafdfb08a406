// A worker's groups change while it has two activations, and the conflict's winner can still change.
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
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

it.each([false, true])(
  'keeps the changes of both sides after a partition, and the newer activation wins (replicated: %s)',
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
    expect(swarm.visibleRow(third, NAME)!.groups.toSorted()).toEqual(['newer side', 'older side']);
  },
);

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
