// Without a store, only the registry has a worker's groups. Its host changes them while it's out of touch.
import { describe, expect, it } from 'vitest';
import { resume, staticQuorumRing } from '../../../lib/index.js';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { failRepeatedly, NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

// A store has no row for a worker without state.
it.each([{}, { isStored: true, fields: [] }])(
  'acknowledges no change that only a failing host has (%o)',
  async (kind) => {
    const { swarm, host, successor, third } = await startNotebook(kind);
    for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    let isAcknowledged = false;
    void outcomeOf(host.kernel.joinGroup('g', NAME).then(() => (isAcknowledged = true)));
    await swarm.advance(500);
    expect(isAcknowledged).toBe(false);
    swarm.network.heal();
    await swarm.advance(8_000);
    expect([isAcknowledged, swarm.visibleRow(third, NAME)!.groups]).toEqual([true, ['g']]);
  },
);

it.each(['pause', 'partition'])(
  "passes a change on to a quorum worker's successor after a %s",
  async (fault) => {
    const { swarm, host, successor, third, until } = await startNotebook({
      strategy: staticQuorumRing({ size: 2 }),
    });
    if (fault === 'pause') swarm.pause(host);
    else for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    if (fault === 'pause') swarm.resume(host);
    await until(() => partsOf(host).rows.get(NAME)?.isSuspended === true);
    swarm.network.heal();
    await until(() => partsOf(host).index.get(NAME)?.isRunning === true);
    await swarm.settle(host.kernel.joinGroup('g', NAME));
    await swarm.advance(20_000);
    expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
  },
);

it('repeats a change that a partition has kept from the successor of a quorum worker', async () => {
  const { swarm, host, successor, third, until } = await startNotebook({
    strategy: staticQuorumRing({ size: 2 }),
  });
  for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  const joined = host.kernel.joinGroup('g', NAME);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  swarm.network.heal();
  await swarm.settle(joined);
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});

it('repeats a change that a pause has kept from the successor', async () => {
  const { swarm, host, third, call } = await startNotebook({});
  const joined = host.kernel.joinGroup('g', NAME);
  swarm.pause(host);
  await swarm.advance(5_000);
  await call('add', 'second');
  swarm.resume(host);
  await swarm.settle(joined);
  await swarm.advance(10_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});

/** Replaces an activation whose handler is about to join a group. `log` gets the join's outcome. */
async function replaceBeforeJoin(fault: string, more: Parameters<typeof startNotebook>[0], log: unknown[]) {
  const join = async (worker: WorkerContext) => {
    await new Promise<void>((done) => partsOf(host).runtime.after(200, done));
    log.push(await outcomeOf(worker.join('g')));
  };
  const { swarm, host, successor, third, send, call } = await startNotebook({
    isReplicated: true,
    ...more,
    handler: (pattern) => ({
      accepts: 'message',
      invoke: (instance, note, { worker }) =>
        pattern === 'join' ? join(worker) : (instance as { notes: unknown[] }).notes.push(note),
    }),
  });
  void send('join', '', host);
  await swarm.advance(100);
  if (fault === 'pause') swarm.pause(host);
  else for (const { key } of [successor, third]) swarm.network.cut(host.key, key);
  await swarm.advance(6_000);
  await call('add', 'second');
  if (fault === 'pause') swarm.resume(host);
  swarm.network.heal();
  return { swarm, third };
}

it('lets an outdated worker hand over its data, although its handler and its hook change groups', async () => {
  const workers = new WeakMap<object, WorkerContext>();
  const log: unknown[] = [];
  const hooks = {
    start: (instance: object, worker: WorkerContext) => void workers.set(instance, worker),
    async begin(instance: object) {
      await workers.get(instance)!.leave('g');
      return resume('data');
    },
    conflict: (_: object, data: unknown) => void log.push(data),
  };
  const { swarm } = await replaceBeforeJoin('pause', hooks, log);
  await swarm.advance(2_000);
  expect(log).toEqual([undefined, 'data']);
});

it('lets an outdated worker hand over its data, although its hook waits for another node to change its groups', async () => {
  const log: unknown[] = [];
  const hooks = {
    begin: (): Promise<unknown> => third.kernel.joinGroup('other', NAME).then(() => resume('data')),
    conflict: (_: object, data: unknown) => void log.push(data),
  };
  const { swarm, third } = await replaceBeforeJoin('pause', hooks as never, []);
  await swarm.advance(20_000);
  expect([log, swarm.visibleRow(third, NAME)!.groups]).toEqual([['data'], ['other']]);
});

it("keeps the successor's change if both are waiting for a restart", async () => {
  const notebook = await startNotebook({ isReplicated: true });
  const { swarm, host, successor, third, until } = notebook;
  await failRepeatedly(notebook, 2);
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  await swarm.advance(5_000);
  await failRepeatedly({ ...notebook, host: successor }, 2);
  swarm.resume(host);
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});

// The hook joins once its node resumes, before its successor's hook has done so.
describe.each([{}, { isReplicated: true }])('a start that spans a pause (%o)', (kind) => {
  // After 500 ms, the hook is still running when the successor's row arrives. After 20 ms, it has ended.
  // A timer of 60 ms fires before the node has detected its pause.
  it.each([
    [1_000, 500],
    [1_000, 20],
    [60, 500],
    [60, 20],
  ])('keeps the group that it joins after %i ms, and %i ms before it ends', async (headMs, tailMs) => {
    let isSlow = false;
    let starts = 0;
    const notebook = await startNotebook(
      {
        ...kind,
        async start(_instance, worker) {
          if (!isSlow) return;
          const isSuccessor = starts++ === 1;
          const { runtime } = isSuccessor ? notebook.successor : notebook.host;
          await new Promise<void>((resolve) => runtime.after(isSuccessor ? 1_000 : headMs, resolve));
          await worker.join('g');
          await new Promise<void>((resolve) => runtime.after(tailMs, resolve));
        },
      },
      { isUnused: true, latencyMs: () => 5 },
    );
    const { swarm, host, third, until } = notebook;
    await swarm.advance(10_000);
    isSlow = true;
    await failRepeatedly(notebook, 1);
    await until(() => starts === 1);
    await swarm.advance(50);
    swarm.pause(host);
    await until(() => starts === 2);
    await swarm.advance(100);
    swarm.resume(host);
    await swarm.advance(30_000);
    expect(swarm.visibleRow(third, NAME)).toMatchObject({ isRunning: true, groups: ['g'] });
  });
});

it.each([1, 2, 3, 4])(
  "keeps the successor's change if a start ends just after a stall (seed %i)",
  async (seed) => {
    let started: Promise<void> | undefined;
    let finishStart!: () => void;
    const notebook = await startNotebook(
      {
        isReplicated: true,
        start: (_instance, worker) => (worker.node.endsWith(':7000') ? started : undefined),
      },
      { seed },
    );
    const { swarm, host, successor, third, until } = notebook;
    await swarm.advance(6_000);
    started = new Promise((resolve) => (finishStart = resolve));
    await failRepeatedly(notebook, 1);
    await swarm.advance(500);
    swarm.pause(host);
    await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    await swarm.settle(third.kernel.joinGroup('g', NAME));
    swarm.resume(host);
    await until(() => !partsOf(host).membership.stall.isStalled);
    finishStart();
    await swarm.advance(20_000);
    expect(swarm.visibleRow(third, NAME)).toMatchObject({ isRunning: true, groups: ['g'] });
  },
);
