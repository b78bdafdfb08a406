// A stored worker's groups change after its state has left for another node.
import { expect, it } from 'vitest';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

/** Resolves while the worker is starting on its successor, which takes a second. */
async function startMove({ isUnused = false, joinsInStart = false }) {
  let delay: (() => Promise<void>) | undefined;
  const counts = { starts: 0 };
  const notebook = await startNotebook(
    {
      isStored: true,
      async start(_, worker) {
        if (!delay) return;
        counts.starts++;
        if (joinsInStart) await worker.join('g');
        await delay();
      },
    },
    { isUnused },
  );
  const { swarm, host, until } = notebook;
  await swarm.advance(10_000);
  delay = () => new Promise((resolve) => void swarm.scheduler.schedule(swarm.now + 1_000, resolve));
  void swarm.stop(host);
  await until(() => counts.starts === 1);
  return {
    ...notebook,
    counts,
    storedGroups: () => JSON.parse((swarm.database.table.get(NAME) as { groups: string }).groups),
  };
}

it('saves each change, and moves the worker with one start', async () => {
  const { swarm, third, send, counts, storedGroups } = await startMove({});
  const reply = send('add', 'second');
  for (const end = swarm.now + 2_000; swarm.now < end; await swarm.advance(20)) {
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    expect(storedGroups()).toEqual(['g']);
    await swarm.settle(third.kernel.leaveGroup('g', NAME));
    expect(storedGroups()).toEqual([]);
  }
  expect([await swarm.settle(reply), counts.starts]).toEqual([['first', 'second'], 1]);
});

it.each([false, true])("fails no call if the target's start joins a group (unused: %s)", async (isUnused) => {
  const { swarm, call, storedGroups } = await startMove({ isUnused, joinsInStart: true });
  expect(await call('add', 'second')).toContain('second');
  await swarm.advance(10_000);
  expect(storedGroups()).toEqual(['g']);
  expect(swarm.story.join()).not.toContain('has claimed its state');
});

it('repeats a move whose source has saved a newer revision', async () => {
  const { swarm, host, successor, call } = await startMove({});
  partsOf(host).host.stateOf(NAME)!.renew();
  expect(await call('add', 'second')).toEqual(['first', 'second']);
  await swarm.advance(10_000);
  expect(swarm.ownRows(NAME)).toMatchObject([{ node: successor.key }]);
});
