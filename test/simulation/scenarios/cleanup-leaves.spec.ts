// A worker leaves a group in its cleanup. That lasts while it's running, unless a conflict's loser would remove the winner from the group.
import { expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { resume, type WorkerContext } from '../../../lib/index.js';
import { failRepeatedly, NAME, partsOf, startNotebook } from '../harness/notebook.js';

type Member = { worker: WorkerContext };

const join = (instance: object, worker: WorkerContext) => ((instance as Member).worker = worker).join('g');
const leave = (instance: object) => (instance as Member).worker.leave('g');
const HOOKS = { start: join, end: () => undefined, conflict: () => undefined };

async function partitioned(more: Parameters<typeof startNotebook>[0]) {
  const notebook = await startNotebook({ ...HOOKS, ...more });
  const { swarm, host, successor, third, until } = notebook;
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await until(() => partsOf(host).members.peerCount === 0);
  const groupsAtRest = async () => {
    await swarm.advance(20_000);
    return swarm.visibleRow(third, NAME)!.groups;
  };
  return { ...notebook, groupsAtRest };
}

it("ignores the leave of a listener that the loser's begin hook triggers", async () => {
  const { swarm, successor, groupsAtRest } = await partitioned({
    begin(instance) {
      successor.runtime.after(1, () => void leave(instance));
      return resume('session');
    },
  });
  swarm.network.heal();
  expect(await groupsAtRest()).toEqual(['g']);
});

it("ignores the leave in a failed loser's die hook", async () => {
  let hangs = false;
  const notebook = await partitioned({
    start: (instance, worker) => (hangs ? new Promise(() => undefined) : join(instance, worker)),
    die: leave,
  });
  const { swarm, successor, groupsAtRest } = notebook;
  hangs = true;
  await failRepeatedly({ ...notebook, host: successor }, 1);
  expect(partsOf(successor).rows.get(NAME)!.groups).toEqual(['g']);
  swarm.network.heal();
  expect(await groupsAtRest()).toEqual(['g']);
});

it.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12])(
  "keeps a leave that a move's begin hook doesn't await (seed %i)",
  async (seed) => {
    const { swarm, host, third } = await startNotebook(
      {
        ...HOOKS,
        start: (instance, worker) => void ((instance as Member).worker = worker),
        begin: (instance) => (void leave(instance), resume('session')),
      },
      { seed },
    );
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    await swarm.settle(swarm.stop(host));
    await swarm.advance(3_000);
    expect(swarm.visibleRow(third, NAME)!.groups).toEqual([]);
  },
);

it.each([false, true])(
  "keeps a timer's leave while the loser waits for its handler (stored: %s)",
  async (isStored) => {
    const slow = promiseWithResolvers<string>();
    const workers: WorkerContext[] = [];
    const { swarm, host, successor, third, until, send } = await startNotebook({
      isStored,
      start: (_instance, worker) => void workers.push(worker),
      handler: (pattern) => ({
        accepts: 'message',
        invoke: () => (pattern === 'slow' ? slow.promise : undefined),
      }),
    });
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    swarm.pause(host);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    const reply = send('slow');
    await swarm.advance(50);
    swarm.resume(host);
    await until(() => partsOf(successor).conflicts.size > 0);
    const left = workers[1]!.leave('g');
    await swarm.advance(200);
    slow.resolve('done');
    expect(await swarm.settle(Promise.all([reply, left]))).toEqual(['done', undefined]);
    await swarm.advance(20_000);
    expect(swarm.visibleRow(third, NAME)!.groups).toEqual([]);
  },
);
