// A stored worker's hooks and timers often join groups that it's already in. That must not depend on the store.
import { describe, expect, it } from 'vitest';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

describe.each(['a linearizable class', 'a node in doubt'])('in an outage, with %s', (reason) => {
  async function startMember() {
    let context!: WorkerContext;
    const handled: unknown[] = [];
    const notebook = await startNotebook({
      isStored: true,
      isLinearizable: reason === 'a linearizable class',
      start: (_instance, worker) => (context = worker).join('a'),
      handler: (pattern) => ({
        accepts: 'message',
        isReadOnly: pattern === 'read-only',
        async invoke(_instance, _data, { worker }) {
          if (pattern !== 'add') handled.push(await outcomeOf(worker.join('a')));
        },
      }),
    });
    const { swarm, host, third } = notebook;
    await swarm.advance(10_000);
    swarm.database.isAway = true;
    if (reason === 'a node in doubt') {
      swarm.pause(third);
      await swarm.advance(2_500);
      swarm.resume(third);
      await swarm.advance(20_000);
      expect(partsOf(host).claimChecks!.isInDoubt).toBe(true);
    }
    return { ...notebook, context, handled };
  }

  it('moves a worker that joins in onWorkerStart', async () => {
    const { swarm, host } = await startMember();
    expect(await swarm.settle(swarm.stop(host))).toMatchObject({ moved: 1, left: [] });
  });

  it("resolves a timer's join", async () => {
    const { swarm, context } = await startMember();
    expect(await swarm.settle(outcomeOf(context.join('a')))).toBeUndefined();
  });

  it.each(['plain', 'read-only'])("doesn't acknowledge the join of a %s handler", async (pattern) => {
    const { call, handled } = await startMember();
    await call(pattern);
    expect(handled).toEqual([expect.stringMatching(/TIMEOUT/)]);
  });
});

it('keeps a worker in the group that its start leaves and joins again during a move', async () => {
  const { swarm, host, third } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => worker.leave('a').then(() => worker.join('a')),
  });
  await swarm.settle(swarm.stop(host));
  await swarm.advance(5_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['a']);
});

it('moves a worker whose read-only handlers keep repeating a join on a slow store', async () => {
  const { swarm, host, send } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => worker.join('a'),
    handler: (pattern) => ({
      accepts: 'message',
      isReadOnly: pattern === 'read-only',
      invoke: (_instance, _data, { worker }) => worker.join('a').then(() => 'done'),
    }),
  });
  await swarm.advance(10_000);
  swarm.database.delayMs = () => 30;
  const replies: Array<Promise<unknown>> = [];
  let stopped: Promise<unknown> | undefined;
  while (host.alive && replies.length < 100) {
    replies.push(send('read-only'));
    await swarm.advance(20);
    if (replies.length === 10) stopped = swarm.stop(host);
  }
  expect(host.alive).toBe(false);
  expect(await stopped).toMatchObject({ moved: 1, left: [] });
  expect(await swarm.settle(Promise.all(replies))).toEqual(replies.map(() => 'done'));
});
