// A group change arrives after its author has been replaced, or while its worker is falling asleep.
import { expect, it } from 'vitest';
import type { WorkerContext } from '../../../lib/kernel/workers/api/worker-context.js';
import { workerType } from '../../unit/kernel/assembly/support/kernel-swarm.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';

it.each([
  ['itself through its context', NAME, true],
  ['itself by name', NAME, false],
  ['another worker', 'other', false],
])("doesn't let a resumed activation remove %s", async (_, member, usesContext) => {
  let proceed: (() => void) | undefined;
  let left: Promise<unknown> | undefined;
  const { swarm, host, successor, third, send, until } = await startNotebook({
    isStored: true,
    handler: (pattern) => ({
      accepts: 'message',
      async invoke(_instance, _data, { worker }): Promise<void> {
        if (pattern !== 'leave') return;
        await new Promise<void>((resolve) => (proceed = resolve));
        left = outcomeOf(usesContext ? worker.leave('g') : host.kernel.leaveGroup('g', member));
        await left;
      },
    }),
  });
  await swarm.settle(third.kernel.registerLocal('other', workerType('Session'), {}));
  await swarm.settle(third.kernel.joinGroup('g', member));
  void send('leave');
  await until(() => proceed !== undefined);
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  swarm.resume(host);
  proceed!();
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, member)!.groups).toEqual(['g']);
  expect(await left).toBe('ERR_SWARM_NODE_UNAVAILABLE');
});

it.each([true, false])("ignores a restarted worker's leftover listener (stored: %s)", async (isStored) => {
  const contexts: WorkerContext[] = [];
  const { swarm, third, until } = await startNotebook({
    isStored,
    start: (_instance, worker) => worker.join('g').then(() => void contexts.push(worker)),
  });
  contexts[0]!.fail(new Error('on request'));
  await until(() => contexts.length === 2);
  await swarm.settle(contexts[0]!.leave('g'));
  await swarm.advance(1_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['g']);
});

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

it.each([
  ['replicated', 'yields'],
  ['replicated', 'has crashed'],
  ['stateless', 'yields'],
  ['stateless', 'has crashed'],
])("keeps a paused %s worker's group changes if its successor %s", async (kind, fate) => {
  const { swarm, host, successor, third, until } = await startNotebook(
    kind === 'stateless' ? { fields: undefined as never } : {},
  );
  for (const group of ['kept', 'left']) await swarm.settle(third.kernel.joinGroup(group, NAME));
  swarm.pause(host);
  await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
  await swarm.settle(
    Promise.all([third.kernel.leaveGroup('left', NAME), third.kernel.joinGroup('joined', NAME)]),
  );
  if (fate === 'has crashed') swarm.crash(successor);
  swarm.resume(host);
  const expected = ['kept', 'joined'];
  const joins = [];
  for (let step = 0; step < 15; step++) {
    for (const { kernel, key } of [host, third]) {
      expected.push(`${key}-${step}`);
      joins.push(kernel.joinGroup(`${key}-${step}`, NAME));
    }
    await swarm.advance(1.6 ** step);
  }
  await swarm.settle(Promise.all(joins));
  await swarm.advance(20_000);
  expect(swarm.visibleRow(third, NAME)!.groups.toSorted()).toEqual(expected.toSorted());
});
