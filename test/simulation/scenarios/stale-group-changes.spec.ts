// A replaced host must neither acknowledge a group change that its successor lacks, nor undo one that the successor has acknowledged.
import { describe, expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/index.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import {
  failRepeatedly,
  NAME,
  outcomeOf,
  partsOf,
  startNotebook,
  storedGroups,
} from '../harness/notebook.js';

describe.each(['pause', 'suspend'] as const)(
  'a worker that awaits its restart when its host has to %s',
  (stop) => {
    async function pauseFailedHost() {
      const notebook = await startNotebook({ isStored: true }, { canSuspend: true });
      const { swarm, host } = notebook;
      await swarm.advance(10_000);
      await failRepeatedly(notebook, 2);
      expect(partsOf(host).rows.get(NAME)!.isSuspended).toBe(true);
      swarm[stop](host);
      return notebook;
    }

    it("doesn't repeat a queued request that the successor has handled", async () => {
      const { swarm, host, third, call } = await pauseFailedHost();
      await swarm.settle(third.kernel.leaveGroup('a', NAME));
      await swarm.settle(third.kernel.joinGroup('a', NAME));
      await swarm.advance(2_000);
      swarm.resume(host);
      await swarm.advance(30_000);
      await call('add', 'last');
      expect(storedGroups(swarm)).toEqual(['a']);
    });

    it("doesn't change the groups behind a running successor's back", async () => {
      const { swarm, host, successor, third, call, until } = await pauseFailedHost();
      await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
      await swarm.settle(third.kernel.joinGroup('a', NAME));
      await swarm.advance(10_000);
      swarm.resume(host);
      await swarm.settle(host.kernel.leaveGroup('a', NAME));
      await swarm.settle(successor.kernel.joinGroup('a', NAME));
      await swarm.advance(30_000);
      await call('add', 'last');
      expect(storedGroups(swarm)).toEqual(['a']);
    });
  },
);

it('applies a repeated change on a partitioned host', async () => {
  const { swarm, host, successor, third, call, until } = await startNotebook(
    { isStored: true },
    { rejectsRoster: true },
  );
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(third.kernel.joinGroup('a', NAME));
  await call('read', undefined, host);
  await until(() => partsOf(host).rows.get(NAME)?.isRunning === true);
  await swarm.advance(20_000);
  await swarm.settle(host.kernel.leaveGroup('a', NAME));
  await swarm.settle(third.kernel.joinGroup('a', NAME));
  expect(storedGroups(swarm)).toEqual(['a']);
});

describe("a handler's change that has nothing to write", () => {
  const member: Partial<WorkerDefinition> = {
    isStored: true,
    handler: (pattern) => ({
      accepts: 'message',
      async invoke(instance, group, { worker }) {
        if (pattern === 'add') (instance as { notes: unknown[] }).notes.push(group);
        else if (pattern !== 'read') await worker[pattern as 'join' | 'leave'](group as string);
        return 'done';
      },
    }),
  };

  it("doesn't hold up the mailbox if the store is slow", async () => {
    const { swarm, send, call } = await startNotebook(member);
    await call('join', 'a');
    await swarm.advance(10_000);
    swarm.database.delayMs = () => 300;
    const startedAt = swarm.now;
    const replies = await swarm.settle(Promise.all(Array.from({ length: 20 }, () => send('join', 'a'))));
    expect(replies).toEqual(Array(20).fill('done'));
    expect(swarm.now - startedAt).toBeLessThan(1_000);
  });
});

it("rejects a sleeping worker's change if its start fails", async () => {
  let isBroken = false;
  const { swarm, host, third, until } = await startNotebook({
    isStored: true,
    idleMs: 600_000,
    start() {
      if (isBroken) throw new Error('it is broken');
    },
  });
  await swarm.settle(partsOf(host).host.sleepEarly(NAME));
  await until(() => swarm.visibleRow(third, NAME) === undefined);
  isBroken = true;
  const outcome = await swarm.settle(outcomeOf(third.kernel.joinGroup('a', NAME)));
  expect([outcome, storedGroups(swarm)]).toEqual(['ERR_SWARM_WORKER_START', []]);
});

it('passes a change on to the successor of a worker that has never saved', async () => {
  const { swarm, host, successor, third, until } = await startNotebook(
    { isStored: true },
    { isUnused: true, canSuspend: true, latencyMs: () => 20 },
  );
  await swarm.advance(5_000);
  swarm.suspend(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.advance(2_000);
  swarm.resume(host);
  await swarm.advance(2);
  await swarm.settle(host.kernel.joinGroup('a', NAME));
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['a']);
});

it.each([{ isReplicated: true }, { isStored: true }])(
  "keeps a minority from changing a quorum worker's groups, with %o",
  async (durability) => {
    const { swarm, host, successor, third, call, until } = await startNotebook({
      strategy: staticQuorumRing({ size: 2 }),
      ...durability,
    });
    await swarm.advance(8_000);
    for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await swarm.settle(third.kernel.joinGroup('a', NAME));
    const left = await swarm.settle(outcomeOf(host.kernel.leaveGroup('a', NAME)));
    expect([left, await call('add', 'last')]).toEqual(['ERR_SWARM_NO_NODE_AVAILABLE', ['first', 'last']]);
    swarm.network.heal();
    await swarm.advance(30_000);
    expect(swarm.visibleRow(host, NAME)!.groups).toEqual(['a']);
    await swarm.settle(host.kernel.leaveGroup('a', NAME));
    expect(swarm.visibleRow(host, NAME)!.groups).toEqual([]);
  },
);
