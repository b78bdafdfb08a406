// A move's target takes a new token if it takes over without a commit.
import { expect, it } from 'vitest';
import { resume } from '../../../lib/kernel/workers/api/handoff-decision.js';
import { FrameKind } from '../../../lib/protocol/frame.js';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

for (const how of ['cut', 'cut, leaving'])
  it.each([1500, 5000])(
    `reports the loss if a former replica node takes over an aborted move (${how}, %i)`,
    async (ms) => {
      let mode = '';
      const waiting: Array<() => void> = [];
      const { swarm, host, successor, third, until, call, alarms } = await startNotebook(
        {
          isReplicated: true,
          start: () => {
            if (mode === 'fails') throw new Error('a dependency is down');
            return mode === 'hangs' ? new Promise<void>((resolve) => waiting.push(resolve)) : undefined;
          },
        },
        { kernel: { handoff: { timeoutMs: 20_000, concurrency: 64, forwardMs: 10_000 } } },
      );
      const client = swarm.boot(7009, { hosting: false });
      await swarm.settle(client.started);
      const replicas = () => partsOf(host).rows.get(NAME)!.replicaNodes;
      mode = 'fails';
      const { node: target, started } = swarm.boot(7004);
      await swarm.settle(started);
      await swarm.settle(swarm.stop(successor));
      await until(() => replicas().includes(partsOf(target).self));
      mode = 'hangs';
      await until(() => waiting.length > 0);
      mode = '';
      await swarm.advance(300);
      // The source aborts the move, and replicates to the third node instead.
      for (const node of [host, third, client.node]) swarm.network.cut(node.key, target.key);
      await swarm.advance(6_000);
      expect(await call('add', 'second', host)).toEqual(['first', 'second']);
      expect(replicas()).toEqual([partsOf(third).self]);
      await swarm.advance(200);
      swarm.crash(host);
      swarm.crash(third);
      swarm.network.heal();
      await swarm.advance(ms);
      if (how === 'cut, leaving') {
        await swarm.settle(swarm.boot(7005).started);
        void swarm.stop(target);
        await swarm.advance(200);
      }
      waiting[0]!();
      await swarm.advance(30_000);
      const notes = await call('get', undefined, client.node);
      expect(notes).toEqual(['first']);
      expect(alarms().length, '"second" is lost').toBeGreaterThan(0);
    },
  );

it('reports no loss if a deferred takeover finds the replicas of a source that aborted', async () => {
  let fails = false;
  const { swarm, links, host, until, call, alarms } = await startNotebook({
    isReplicated: true,
    start: () => {
      if (fails) throw new Error('a dependency is down');
    },
    begin: () => resume('session'),
    end: () => undefined,
  });
  fails = true;
  await swarm.settle(swarm.stop(host), 120_000);
  const source = swarm.awake.find((node) => partsOf(node).rows.get(NAME))!;
  const client = swarm.boot(7009, { hosting: false });
  await swarm.settle(client.started);
  links.lose = ({ kind }) => kind === FrameKind.MovePrepared || kind === FrameKind.MoveDecision;
  const target = swarm.boot(7004).node;
  await until(() => partsOf(target).rows.get(NAME)?.isPrepared === true);
  swarm.pause(target);
  fails = false;
  await until(() => partsOf(source).rows.get(NAME)?.isRunning === true);
  await call('add', 'second', source);
  await swarm.advance(200);
  swarm.crash(source);
  await swarm.advance(0);
  links.lose = () => false;
  swarm.resume(target);
  await swarm.advance(60_000);
  expect(await call('get', undefined, client.node)).toEqual(['first', 'second']);
  expect(alarms()).toEqual([]);
});
