// A group change arrives after its author has been replaced, or while its worker is falling asleep.
import { expect, it } from 'vitest';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

it("doesn't let a replaced local object change its successor's groups", async () => {
  const { swarm, host, third } = await startNotebook({});
  let context: WorkerContext | undefined;
  const session = workerType('Session', {
    handler: () => ({
      accepts: 'message',
      invoke: (_instance, _data, { worker }) => void (context = worker),
    }),
  });
  await swarm.settle(host.kernel.registerLocal('session', session, {}));
  await swarm.settle(host.kernel.call('session', { pattern: 'open', data: 0, timeoutMs: 1_000, chain: [] }));
  await swarm.settle(third.kernel.registerLocal('session', session, {}, true));
  await swarm.settle(host.kernel.joinGroup('g', 'session'));
  await swarm.settle(Promise.all([context!.leave('g'), context!.join('old')]));
  expect(swarm.visibleRow(third, 'session')!.groups).toEqual(['g']);
});

it("doesn't apply an old ref's leave() to a successor that its node has yet to see", async () => {
  const { swarm, host, third } = await startNotebook({});
  const session = workerType('Session');
  const { registration } = await swarm.settle(host.kernel.registerLocal('session', session, {}));
  await swarm.settle(host.kernel.unregister('session', registration));
  swarm.pause(host);
  await swarm.advance(15_000);
  await swarm.settle(third.kernel.registerLocal('session', session, {}, true));
  await swarm.settle(third.kernel.joinGroup('g', 'session'));
  swarm.resume(host);
  await swarm.settle(host.kernel.leaveGroup('g', 'session', registration));
  expect(swarm.visibleRow(third, 'session')!.groups).toEqual(['g']);
});

it("lets a replaced local object's handler add its successor by name", async () => {
  const { swarm, host, third, until } = await startNotebook({});
  let proceed: (() => void) | undefined;
  const session = workerType('Session', {
    handler: () => ({
      accepts: 'message',
      async invoke(): Promise<void> {
        await new Promise<void>((resolve) => (proceed = resolve));
        await host.kernel.joinGroup('g', 'session');
      },
    }),
  });
  await swarm.settle(host.kernel.registerLocal('session', session, {}));
  void outcomeOf(host.kernel.call('session', { pattern: 'reopen', data: 0, timeoutMs: 30_000, chain: [] }));
  await until(() => proceed !== undefined);
  await swarm.settle(host.kernel.registerLocal('session', session, {}, true));
  proceed!();
  await swarm.advance(1_000);
  expect(swarm.visibleRow(third, 'session')!.groups).toEqual(['g']);
});

it.each(['joinGroup', 'leaveGroup'] as const)('%s wakes a worker that is falling asleep', async (change) => {
  const { swarm, host, third, call } = await startNotebook({ isStored: true, idleMs: 600_000 });
  if (change === 'leaveGroup') await swarm.settle(third.kernel.joinGroup('g', NAME));
  await swarm.settle(
    partsOf(host)
      .host.sleepEarly(NAME)
      .then(() => third.kernel[change]('g', NAME)),
  );
  await call('read');
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(change === 'joinGroup' ? ['g'] : []);
});

it('saves the groups again after the database has lost their changes', async () => {
  const { swarm, host, third, call } = await startNotebook({ isStored: true });
  await swarm.settle(third.kernel.joinGroup('old', NAME));
  const restore = swarm.database!['rows'].snapshot();
  await swarm.settle(third.kernel.leaveGroup('old', NAME));
  await swarm.settle(third.kernel.joinGroup('new', NAME));
  restore();
  await call('add', 'second');
  swarm.crash(host);
  await swarm.advance(10_000);
  expect([await call('read'), partsOf(third).index.get(NAME)?.groups]).toEqual([
    ['first', 'second'],
    ['new'],
  ]);
});

it('saves a join from onWorkerStart again, although its loss leaves the revision unchanged', async () => {
  let onStart = (): unknown => undefined;
  const { swarm, host, successor, third, call } = await startNotebook({
    isStored: true,
    start: () => onStart(),
  });
  onStart = async () => {
    onStart = () => undefined;
    const restore = swarm.database!['rows'].snapshot();
    await successor.kernel.joinGroup('new', NAME);
    restore();
  };
  swarm.crash(host);
  await swarm.advance(10_000);
  await call('add', 'second');
  swarm.crash(successor);
  await swarm.advance(20_000);
  expect([await call('read'), partsOf(third).index.get(NAME)?.groups]).toEqual([
    ['first', 'second'],
    ['new'],
  ]);
});

/** Starts a member of "g" that leaves the group when its first activation stops. */
async function startLeaver(place: string, isStored = true) {
  const workers: WorkerContext[] = [];
  const outcomes: unknown[] = [];
  async function change(): Promise<void> {
    if (place === 'a listener that uses its name') return notebook.host.kernel.leaveGroup('g', NAME);
    if (place === 'a listener after an await') await workers[0]!.leave('other');
    return workers[0]!.leave('g');
  }
  const leave = () => void outcomeOf(change()).then((outcome) => outcomes.push(outcome));
  const notebook = await startNotebook({
    ...(isStored ? { isStored, idleMs: 600_000 } : { isReplicated: true }),
    start: (_instance, worker) => void workers.push(worker),
    ...(place === 'die' && { die: leave }),
  });
  if (place !== 'die') workers[0]!.signal.addEventListener('abort', leave);
  await notebook.swarm.settle(notebook.third.kernel.joinGroup('g', NAME));
  return { ...notebook, workers, outcomes };
}

const LISTENERS = ['an abort listener', 'a listener after an await', 'a listener that uses its name'];

it.each(LISTENERS)('lets %s leave while the worker is deleted', async (place) => {
  for (const isStored of [true, false]) {
    const { swarm, third, outcomes } = await startLeaver(place, isStored);
    await swarm.settle(third.kernel.unregister(NAME));
    await swarm.advance(1_000);
    expect(outcomes).toEqual([undefined]);
  }
});
