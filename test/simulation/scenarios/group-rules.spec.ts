// The rules of docs/guides/groups.md, and when other nodes know of a change.
import { describe, expect, it } from 'vitest';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook, storedGroups } from '../harness/notebook.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';

type Handler = (worker: WorkerContext, notes: unknown[]) => unknown;

const STORED = { isStored: true };
const STATELESS = { fields: [] };
const KINDS = [STORED, { isReplicated: true }, STATELESS];
const HEARTBEAT_MS = 1_000;

/** Starts a member of "lobby". `run` has it handle a call with the given function. */
async function startMember(kind: Partial<WorkerDefinition>, latencyMs = 2) {
  const contexts: WorkerContext[] = [];
  let next: Handler = () => undefined;
  const notebook = await startNotebook(
    {
      start: (_, worker) => void contexts.push(worker),
      handler: () => ({
        accepts: 'message',
        invoke: (instance, _, { worker }) => next(worker, (instance as { notes: unknown[] }).notes),
      }),
      ...kind,
    },
    { latencyMs: () => latencyMs },
  );
  const { swarm, third, send } = notebook;
  await swarm.settle(third.kernel.joinGroup('lobby', NAME));
  const groupsOn = (node: SimulatedNode) => swarm.visibleRow(node, NAME)?.groups.toSorted();
  return {
    ...notebook,
    contexts,
    /** Returns each different view of the worker's groups. */
    views: () => [...new Set(swarm.awake.map((node) => groupsOn(node)?.join()))],
    run(handler: Handler, caller?: SimulatedNode): Promise<unknown> {
      next = handler;
      return send('run', undefined, caller);
    },
  };
}

async function enterLounge(worker: WorkerContext): Promise<void> {
  await worker.leave('lobby');
  await worker.join('lounge');
}

describe.each(KINDS)('a worker with %o', (kind) => {
  it.each([false, true])("has a failed handler's changes undone (changes its state: %s)", async (changes) => {
    const { swarm, host, run, views } = await startMember(kind, 100);
    const failed = run(async (worker, notes) => {
      await enterLounge(worker);
      if (changes) notes.push('lounge');
      throw new Error('declined');
    }, host);
    expect(await swarm.settle(failed.then((code) => [code, views()]))).toEqual([
      'ERR_SWARM_REMOTE',
      ['lobby'],
    ]);
    swarm.crash(host);
    await swarm.advance(10_000);
    expect(views()).toEqual(['lobby']);
  });

  it('keeps the changes from before save()', async () => {
    const { swarm, run, views } = await startMember(kind);
    const failed = run(async (worker) => {
      await worker.join('kept');
      await worker.save();
      await worker.join('undone');
      throw new Error('declined');
    });
    await swarm.settle(failed);
    expect(views()).toEqual(['kept,lobby']);
  });

  it('keeps the changes from outside during a handler that fails', async () => {
    const { swarm, host, third, run, views, until } = await startMember(kind);
    const { promise, reject } = promiseWithResolvers<void>();
    const failed = run((worker) => enterLounge(worker).then(() => promise));
    await until(() => views().join() === 'lounge');
    await swarm.settle(third.kernel.joinGroup('lounge', NAME));
    await swarm.settle(third.kernel.joinGroup('staff', NAME));
    reject(new Error('declined'));
    await swarm.settle(failed);
    expect(views()).toEqual(['lobby,lounge,staff']);
    swarm.crash(host);
    await swarm.advance(10_000);
    expect(views()).toEqual(['lobby,lounge,staff']);
  });

  it('undoes the changes of a handler that its failure interrupts', async () => {
    const { swarm, run, views } = await startMember(kind);
    void run(async (worker) => {
      await enterLounge(worker);
      worker.fail(new Error('broken'));
      await new Promise(() => undefined);
    });
    await swarm.advance(20_000);
    expect(views()).toEqual(['lobby']);
  });

  it("ignores a stopped activation's changes", async () => {
    const { swarm, third, contexts, views } = await startMember(kind);
    await swarm.settle(third.kernel.restart(NAME));
    await swarm.settle(enterLounge(contexts[0]!));
    await swarm.advance(1_000);
    expect(views()).toEqual(['lobby']);
  });

  it('replies only once every node knows a change that its handler has not awaited', async () => {
    const { swarm, host, run, views } = await startMember(kind, 100);
    const replied = run((worker) => void worker.join('lounge'), host);
    expect(await swarm.settle(replied.then(views))).toEqual(['lobby,lounge']);
  });

  it('is known to every node once a change from outside has resolved', async () => {
    const { swarm, host, third, views } = await startMember(kind, 100);
    expect(await swarm.settle(host.kernel.joinGroup('a', NAME).then(views))).toEqual(['a,lobby']);
    expect(await swarm.settle(third.kernel.leaveGroup('lobby', NAME).then(views))).toEqual(['a']);
  });

  it('lets the worker that its handler is calling change its groups', async () => {
    const { swarm, host, third, run, views } = await startMember(kind);
    const room = workerType('Room', {
      handler: () => ({ accepts: 'message', invoke: () => third.kernel.joinGroup('room', NAME) }),
    });
    await swarm.settle(third.kernel.registerLocal('room', room, {}));
    const call = { pattern: 'enter', data: 0, timeoutMs: 5_000, chain: [NAME] };
    expect(await swarm.settle(run(() => host.kernel.call('room', call)).then(views))).toEqual(['lobby,room']);
  });
});

it("doesn't store the changes of a handler that a crash interrupts", async () => {
  const { swarm, host, third, run, views, until } = await startMember(STORED);
  void run((worker) => enterLounge(worker).then(() => new Promise(() => undefined)));
  await until(() => views().join() === 'lounge');
  await swarm.settle(third.kernel.joinGroup('staff', NAME));
  expect(storedGroups(swarm)).toEqual(['lobby', 'staff']);
  swarm.crash(host);
  await swarm.advance(10_000);
  expect(views()).toEqual(['lobby,staff']);
});

it("stores a handler's changes before its reply, and a timer's without a message", async () => {
  const { swarm, contexts, run } = await startMember(STORED);
  expect(await swarm.settle(run(enterLounge).then(() => storedGroups(swarm)))).toEqual(['lounge']);
  await swarm.settle(contexts[0]!.join('late'));
  await swarm.advance(100);
  expect(storedGroups(swarm)).toEqual(['lounge', 'late']);
});

it('lets every node find a worker once register() has resolved, and none after unregister()', async () => {
  const { swarm, host } = await startMember(STATELESS, 100);
  const found = () => swarm.nodes.filter(({ kernel }) => kernel.lookup(NAME)).length;
  expect(await swarm.settle(host.kernel.unregister(NAME).then(found))).toBe(0);
  expect(await swarm.settle(host.kernel.register(NAME, 'Notebook', undefined, {}).then(found))).toBe(3);
});

it('waits for a peer that hangs once, for about a heartbeat', async () => {
  const { swarm, host, third } = await startMember(STATELESS);
  const durationOf = (work: () => Promise<unknown>): Promise<number> => {
    const startedAt = swarm.now;
    return swarm.settle(work().then(() => swarm.now - startedAt));
  };
  swarm.pause(third);
  const first = await durationOf(() => host.kernel.joinGroup('a', NAME));
  expect([first >= HEARTBEAT_MS, first < 1.1 * HEARTBEAT_MS]).toEqual([true, true]);
  expect(await durationOf(() => host.kernel.joinGroup('b', NAME))).toBeLessThan(100);
});

describe('a member with idleMs', () => {
  const SLEEPY = { ...STORED, idleMs: 1_000, expireAfterMs: 5_000 };

  it('stays awake until it has left its last group', async () => {
    const { swarm, third, contexts, views } = await startMember(SLEEPY);
    await swarm.advance(60_000);
    expect([views(), contexts.length]).toEqual([['lobby'], 1]);
    await swarm.settle(third.kernel.leaveGroup('lobby', NAME));
    await swarm.advance(2_500);
    expect(views()).toEqual([undefined]);
  });

  it('wakes after a full cluster restart', async () => {
    const { swarm, views } = await startMember(SLEEPY);
    for (const node of [...swarm.nodes]) swarm.crash(node);
    await swarm.advance(60_000);
    await swarm.settle(swarm.boot().started);
    await swarm.advance(20_000);
    expect(views()).toEqual(['lobby']);
  });
});

it.each([{ isReplicated: true }, STATELESS])(
  "keeps the newer activation's changes although it has restarted during the partition (%o)",
  async (kind) => {
    const { swarm, host, successor, third, views, until } = await startMember(kind);
    for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await swarm.settle(third.kernel.leaveGroup('lobby', NAME));
    await swarm.settle(third.kernel.joinGroup('lounge', NAME));
    await swarm.settle(outcomeOf(third.kernel.restart(NAME)));
    swarm.network.heal();
    await swarm.advance(30_000);
    expect(views()).toEqual(['lounge']);
  },
);
