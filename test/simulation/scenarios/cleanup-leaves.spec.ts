// A worker joins a group in its start, and leaves it in its cleanup. After a partition, the loser's cleanup mustn't remove the winner.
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
  expect(swarm.story.join('\n')).toContain('Ignored a change of the group "g"');
});

it.each([false, true])(
  'ignores the leave of a move that began before the heal (replicated: %s)',
  async (isReplicated) => {
    const hook = promiseWithResolvers<void>();
    let hasLeft = false;
    const { swarm, successor, until, groupsAtRest } = await partitioned({
      isReplicated,
      async begin(instance) {
        await leave(instance);
        hasLeft = true;
        await hook.promise;
        return resume('session');
      },
    });
    const stopped = swarm.stop(successor);
    await until(() => hasLeft);
    swarm.network.heal();
    await until(() => partsOf(successor).index.hasSeveralRows(NAME));
    await swarm.advance(100);
    hook.resolve();
    await swarm.settle(stopped);
    expect(await groupsAtRest()).toEqual(['g']);
  },
);

it("ignores the leave in a failed loser's die hook", async () => {
  let hangs = false;
  const notebook = await partitioned({
    start: (instance, worker) => (hangs ? new Promise(() => undefined) : join(instance, worker)),
    die: leave,
  });
  const { swarm, successor, groupsAtRest } = notebook;
  hangs = true;
  await failRepeatedly({ ...notebook, host: successor }, 1);
  expect(partsOf(successor).rows.get(NAME)!.groups).toEqual([]);
  swarm.network.heal();
  expect(await groupsAtRest()).toEqual(['g']);
});
