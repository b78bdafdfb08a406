// A move's target has a newer token than its source, but only a copy of the groups.
import { expect, it } from 'vitest';
import { staticQuorumRing } from '../../../lib/index.js';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

/** Starts a worker whose start and `begin` hook hang on request. */
async function startSlowMover(isReplicated: boolean, strategy?: ReturnType<typeof staticQuorumRing>) {
  const hangs = { start: false, begin: false };
  const waiting = { start: [] as Array<() => void>, begin: [] as Array<() => void> };
  const hook = (name: keyof typeof hangs) => () =>
    hangs[name] ? new Promise<void>((resolve) => waiting[name].push(resolve)) : undefined;
  const notebook = await startNotebook(
    { isReplicated, start: hook('start'), begin: hook('begin'), ...(strategy && { strategy }) },
    { kernel: { handoff: { timeoutMs: 20_000, concurrency: 64, forwardMs: 10_000 } } },
  );
  const { swarm, third, until } = notebook;
  const change = (how: 'joinGroup' | 'leaveGroup', group: string) =>
    swarm.settle(third.kernel[how](group, NAME));
  await change('joinGroup', 'old');
  return {
    ...notebook,
    hangs,
    waiting,
    /** Returns the target of a move that is stuck in a hook. */
    async moveUntil(name: keyof typeof hangs) {
      const before = waiting[name].length;
      hangs[name] = true;
      const target = swarm.boot(7004).node;
      await until(() => waiting[name].length > before);
      hangs[name] = false;
      return target;
    },
    async switchGroups() {
      await change('joinGroup', 'new');
      await change('leaveGroup', 'old');
    },
    groups: () => swarm.visibleRow(third, NAME)!.groups,
  };
}

it("doesn't take an earlier activation's orphan for the source", async () => {
  const { swarm, host, successor, third, until, moveUntil, groups } = await startSlowMover(false);
  const client = swarm.boot(7003, { hosting: false });
  await swarm.settle(client.started);
  await swarm.advance(2_000);
  swarm.pause(third);
  await swarm.advance(6_000);
  swarm.crash(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(client.node.kernel.joinGroup('new', NAME));
  const target = await moveUntil('start');
  await swarm.advance(200);
  swarm.crash(successor);
  swarm.crash(target);
  swarm.resume(third);
  await swarm.advance(40_000);
  expect(groups()).toEqual(['old', 'new']);
});

it.each([3_000, 3_200, 3_600])("ignores an old successor's groups in a later stall of %i ms", async (ms) => {
  const { swarm, host, successor, until, call, moveUntil, switchGroups, groups } = await startSlowMover(true);
  const target = await moveUntil('start');
  swarm.pause(host);
  await swarm.advance(200);
  swarm.crash(target);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.advance(500);
  swarm.pause(successor);
  await swarm.advance(1_000);
  swarm.resume(host);
  await swarm.advance(15_000);
  await switchGroups();
  await call('add', 'second');
  swarm.pause(host);
  await swarm.advance(ms);
  swarm.resume(successor);
  swarm.resume(host);
  await swarm.advance(40_000);
  expect(groups()).toEqual(['new']);
});

it('moves a worker that joins a group in its start off a node without a quorum seat', async () => {
  const { swarm, until, call } = await startNotebook({
    isReplicated: true,
    strategy: staticQuorumRing({ size: 3 }),
    start: (_instance, worker) => worker.join('started'),
  });
  const runner = () => swarm.awake.find((node) => partsOf(node).rows.get(NAME)?.isRunning);
  const addNodes = async (...ports: number[]) => {
    for (const port of ports) await swarm.settle(swarm.boot(port).started);
    await swarm.advance(5_000);
  };
  await addNodes(7003, 7004);
  const former = runner()!;
  swarm.pause(former);
  await until(() => runner() !== undefined);
  await addNodes(7005, 7006);
  swarm.crash(runner()!);
  swarm.resume(former);
  await swarm.advance(15_000);
  expect(await call('add', 'second', swarm.awake.at(-1))).toEqual(['first', 'second']);
});

it("doesn't resume a conflict's loser while its winner is between two nodes", async () => {
  const { swarm, host, successor, until, send, call, waiting, moveUntil } = await startSlowMover(false);
  const first = await moveUntil('start');
  swarm.pause(host);
  swarm.crash(first);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  const target = await moveUntil('start');
  await swarm.advance(200);
  swarm.resume(host);
  await until(() => partsOf(host).conflicts.size > 0);
  // The call waits for the move, whose source then forwards it to the only running row.
  const reply = send('add', 'late');
  await swarm.advance(100);
  waiting.start.at(-1)!();
  expect(await swarm.settle(reply)).toContain('late');
  await swarm.advance(5_000);
  expect(await call('get', undefined, target)).toContain('late');
});
