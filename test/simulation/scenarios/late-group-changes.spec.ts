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

it.each(['is replaced', "can't reach the store"])(
  'logs an unawaited change if its worker %s',
  async (fate) => {
    let proceed: (() => void) | undefined;
    const { swarm, host, successor, third, send, until } = await startNotebook({
      isStored: true,
      handler: (pattern) => ({
        accepts: 'message',
        async invoke(_instance, _data, { worker }): Promise<void> {
          if (pattern !== 'join') return;
          await new Promise<void>((resolve) => (proceed = resolve));
          void worker.join('g');
          await new Promise(() => undefined);
        },
      }),
    });
    void send('join');
    await until(() => proceed !== undefined);
    if (fate === 'is replaced') {
      swarm.pause(host);
      await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
      swarm.resume(host);
    } else for (const { key } of [host, successor, third]) swarm.database.unreachable.add(key);
    proceed!();
    await swarm.advance(20_000);
    expect(swarm.story.join()).toContain(`worker.join() in "${NAME}" failed, and nothing awaited it`);
  },
);

/** Starts a stored worker, and a local object "other". Both are in the group "g". */
async function startAuthor() {
  let proceed: ((change: () => Promise<void>) => void) | undefined;
  let outcome: Promise<unknown> = Promise.resolve();
  const notebook = await startNotebook({
    isStored: true,
    handler: (pattern) => ({
      accepts: 'message',
      async invoke(): Promise<void> {
        if (pattern === 'add') return;
        const given = new Promise<() => Promise<void>>((resolve) => (proceed = resolve));
        const changed = given.then((change) => change());
        // Vitest fails the run if a rejection goes unhandled.
        if (pattern === "a running handler's timer") await new Promise(() => undefined);
        outcome = outcomeOf(changed);
        if (pattern === 'handler') await outcome;
      },
    }),
  });
  const { swarm, host, successor, third, send, until } = notebook;
  await swarm.settle(third.kernel.registerLocal('other', workerType('Session'), {}));
  for (const member of [NAME, 'other']) await swarm.settle(third.kernel.joinGroup('g', member));
  return {
    ...notebook,
    async waitIn(place: string): Promise<void> {
      void send(place);
      await until(() => proceed !== undefined);
    },
    async failOver(): Promise<void> {
      swarm.pause(host);
      await until(() => partsOf(successor).rows.get(NAME)?.isRunning === true);
    },
    /** Lets the waiting code remove a member. Resolves to its outcome and the member's groups. */
    async remove(member: string): Promise<unknown[]> {
      swarm.resume(host);
      proceed!(() => host.kernel.leaveGroup('g', member));
      await swarm.advance(20_000);
      return [await swarm.settle(outcome), swarm.visibleRow(third, member)!.groups];
    },
  };
}

it.each([NAME, 'other'])("warns of a resumed listener's change of %s, without an error", async (member) => {
  const { swarm, waitIn, failOver, remove } = await startAuthor();
  await waitIn('listener');
  await failOver();
  expect(await remove(member)).toEqual([undefined, ['g']]);
  expect(swarm.story.join()).toContain('Ignored a change of the group "g"');
});

it.each(['down', 'silent'])("rejects a resumed activation's change if the store is %s", async (fault) => {
  const { swarm, host, waitIn, failOver, remove } = await startAuthor();
  await waitIn('handler');
  await failOver();
  if (fault === 'down') swarm.database.unreachable.add(host.key);
  else swarm.database.stall(host.key);
  expect(await remove('other')).toEqual([expect.stringMatching(/TIMEOUT|NODE_UNAVAILABLE/), ['g']]);
});

it("logs the uncaught rejection in a timer of a replaced activation's running handler", async () => {
  const { swarm, waitIn, failOver, remove } = await startAuthor();
  await waitIn("a running handler's timer");
  await failOver();
  expect(await remove('other')).toEqual([undefined, ['g']]);
  expect(swarm.story.join()).toContain('"other" may not have left the group "g"');
});

it('rejects the change of an activation that was unregistered during a pause', async () => {
  const { swarm, third, waitIn, failOver, remove } = await startAuthor();
  await waitIn('handler');
  await failOver();
  await swarm.settle(third.kernel.unregister(NAME));
  expect(await remove('other')).toEqual(['ERR_SWARM_NODE_UNAVAILABLE', ['g']]);
});

it("applies a healthy worker's change during a store outage", async () => {
  const { swarm, waitIn, remove } = await startAuthor();
  await swarm.advance(10_000);
  for (const { key } of swarm.nodes) swarm.database.unreachable.add(key);
  await swarm.advance(30_000);
  await waitIn('handler');
  expect(await remove('other')).toEqual([undefined, []]);
});

it('applies the change of a worker in doubt whose row the store has lost', async () => {
  const { swarm, host, waitIn, remove } = await startAuthor();
  await waitIn('handler');
  swarm.database.table.delete(NAME);
  partsOf(host).claimAudit!.doubted();
  expect(await remove('other')).toEqual([undefined, []]);
});

it.each([
  ['restart', true],
  ['restart', false],
  ['move', true],
  ['move', false],
  ['sleep', true],
])('applies the changes of a listener that has outlived a %s (stored: %s)', async (event, isStored) => {
  const contexts: WorkerContext[] = [];
  const { swarm, host, third, call, until } = await startNotebook({
    isStored,
    ...(event === 'sleep' && { idleMs: 600_000 }),
    start: (_instance, worker) => void contexts.push(worker),
  });
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  const first = contexts[0]!;
  if (event === 'restart') first.fail(new Error('on request'));
  if (event === 'move') await swarm.settle(swarm.boot(7003, { weight: 100 }).started);
  if (event === 'sleep') await swarm.settle(partsOf(host).host.sleepEarly(NAME));
  await until(() => first.signal.aborted);
  await swarm.advance(1_000);
  if (event === 'sleep') await call('read');
  await swarm.settle(Promise.all([first.leave('g'), first.join('late')]));
  await swarm.advance(1_000);
  expect(swarm.visibleRow(third, NAME)!.groups).toEqual(['late']);
});

it.each([
  ['replaced', 'ERR_SWARM_NODE_UNAVAILABLE'],
  ['unregistered', 'left'],
])("answers a call that changes a %s local object's groups with %s", async (fate, expected) => {
  const { swarm, host, until } = await startNotebook({});
  let proceed: (() => void) | undefined;
  const session = workerType('Session', {
    handler: () => ({
      accepts: 'message',
      async invoke(_instance, _data, { worker }): Promise<string> {
        await new Promise<void>((resolve) => (proceed = resolve));
        void worker.leave('g');
        return 'left';
      },
    }),
  });
  const { kernel } = host;
  await swarm.settle(kernel.registerLocal('session', session, {}));
  const reply = outcomeOf(
    kernel.call('session', { pattern: 'leave', data: 0, timeoutMs: 30_000, chain: [] }),
  );
  await until(() => proceed !== undefined);
  void (fate === 'replaced'
    ? kernel.registerLocal('session', session, {}, true)
    : kernel.unregister('session'));
  await swarm.advance(1_000);
  proceed!();
  expect(await swarm.settle(reply)).toBe(expected);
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

it.each(['join', 'leave'] as const)("doesn't wake a worker for its own late %s", async (change) => {
  let context: WorkerContext | undefined;
  const { swarm, third } = await startNotebook({
    isStored: true,
    idleMs: 60_000,
    start: (_instance, worker) => void (context = worker),
  });
  await swarm.advance(90_000);
  expect(await swarm.settle(outcomeOf(context![change]('g')))).toBe('ERR_SWARM_WORKER_NOT_FOUND');
  expect(swarm.visibleRow(third, NAME)).toBeUndefined();
});

it.each([
  ['replicated', 'yields'],
  ['replicated', 'has crashed'],
  ['stateless', 'yields'],
  ['stateless', 'has crashed'],
])("keeps a paused %s worker's group changes if its successor %s", async (kind, fate) => {
  const { swarm, host, successor, third, until } = await startNotebook(
    kind === 'stateless' ? { fields: undefined as never } : { isReplicated: true },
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

it.each(['an abort listener', 'a listener after an await', 'die'])(
  'saves an unawaited change from %s before the worker sleeps',
  async (place) => {
    const { swarm, host, third, call, workers, outcomes } = await startLeaver(place);
    await swarm.settle(partsOf(host).host.sleepEarly(NAME));
    await swarm.advance(1_000);
    expect([outcomes, workers.length, partsOf(host).rows.get(NAME)]).toEqual([[undefined], 1, undefined]);
    await call('read');
    expect(swarm.visibleRow(third, NAME)!.groups).toEqual([]);
  },
);

const LISTENERS = ['an abort listener', 'a listener after an await', 'a listener that uses its name'];

it.each(LISTENERS)('lets %s leave while the worker is deleted', async (place) => {
  for (const isStored of [true, false]) {
    const { swarm, third, outcomes } = await startLeaver(place, isStored);
    await swarm.settle(third.kernel.unregister(NAME));
    await swarm.advance(1_000);
    expect(outcomes).toEqual([undefined]);
  }
});

it.each(LISTENERS)('finishes the change of %s before the last node exits', async (place) => {
  const { swarm, host, successor, third, outcomes } = await startLeaver(place);
  for (const node of [third, successor, host]) await swarm.settle(swarm.stop(node));
  expect([outcomes, swarm.database.table.get(NAME)]).toMatchObject([[undefined], { groups: '[]' }]);
});

it("logs the failure of an abort listener's change instead of rejecting", async () => {
  const { swarm, workers, outcomes } = await startLeaver('an abort listener');
  for (const { key } of swarm.nodes) swarm.database.unreachable.add(key);
  workers[0]!.fail(new Error('on request'));
  await swarm.advance(30_000);
  expect(outcomes).toEqual([undefined]);
  expect(swarm.story.join()).toContain(`"${NAME}" may not have left the group "g"`);
});

it("logs even an immediate failure of an abort listener's change", async () => {
  const { swarm, workers } = await startLeaver('an abort listener');
  const first = workers[0]!;
  let outcome: Promise<unknown> | undefined;
  first.signal.addEventListener('abort', () => void (outcome = outcomeOf(first.leave(''))));
  first.fail(new Error('on request'));
  await swarm.advance(1_000);
  expect([await outcome, swarm.story.join()]).toEqual([
    undefined,
    expect.stringContaining(`worker.leave() in "${NAME}" failed in an abort listener`),
  ]);
});

it.each(['restarting', 'arriving', 'falling asleep', 'waking'])(
  "logs a stopped activation's change that an outage fails while its worker is %s",
  async (phase) => {
    const workers: WorkerContext[] = [];
    const { swarm, host, until } = await startNotebook({
      isStored: true,
      idleMs: 600_000,
      start: (_instance, worker) => void workers.push(worker),
      ...(phase === 'falling asleep' && { die: () => new Promise<void>(() => undefined) }),
    });
    const first = workers[0]!;
    if (phase === 'restarting') first.fail(new Error('on request'));
    else if (phase === 'arriving') await swarm.settle(swarm.boot(7003, { weight: 100 }).started);
    else void partsOf(host).host.sleepEarly(NAME);
    await until(() => first.signal.aborted);
    if (phase === 'waking') await swarm.advance(1_000);
    for (const { key } of swarm.nodes) swarm.database.stall(key);
    if (phase === 'waking') void outcomeOf(host.kernel.register(NAME, 'Notebook', undefined, {}));
    await swarm.advance(100);
    expect(await swarm.settle(outcomeOf(first.join('g')))).toBeUndefined();
    expect(swarm.story.join()).toContain(`"${NAME}" may not have joined the group "g"`);
  },
);

it('rejects the change of a running activation that an outage fails', async () => {
  let context: WorkerContext | undefined;
  const { swarm } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => void (context = worker),
  });
  for (const { key } of swarm.nodes) swarm.database.stall(key);
  expect(await swarm.settle(outcomeOf(context!.join('g')))).toBe('ERR_SWARM_OPERATION_TIMEOUT');
});

it.each([
  ['during a restart', 10],
  ['during a move', 10],
  ['after a move', 1_000],
])("logs a timer's change that an outage fails %s", async (when, delayMs) => {
  let onStart = (_worker: WorkerContext): unknown => undefined;
  const { swarm, third, until } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => onStart(worker),
  });
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  let left: Promise<unknown> | undefined;
  onStart = (worker) => {
    for (const { key } of swarm.nodes) swarm.database.unreachable.add(key);
    third.runtime.after(delayMs, () => void (left = outcomeOf(worker.leave('g'))));
    return new Promise<void>((resolve) => third.runtime.after(100, resolve));
  };
  if (when === 'during a restart') void outcomeOf(third.kernel.restart(NAME));
  else swarm.boot(7003, { weight: 100 });
  await until(() => left !== undefined);
  expect(await swarm.settle(left!)).toBeUndefined();
  expect(swarm.story.join()).toContain(`"${NAME}" may not have left the group "g"`);
  swarm.database.unreachable.clear();
  await until(() => (swarm.database.table.get(NAME) as { groups: string }).groups === '[]');
});

/** Restarts a member with a hook that an outage interrupts. Vitest fails the run if a rejection goes unhandled. */
async function restartIntoOutage(
  hook: (worker: WorkerContext, sleep: (ms: number) => Promise<void>) => unknown,
) {
  let onStart = (_worker: WorkerContext): unknown => undefined;
  const { swarm, third } = await startNotebook({
    isStored: true,
    start: (_instance, worker) => onStart(worker),
  });
  await swarm.settle(third.kernel.joinGroup('g', NAME));
  onStart = (worker) => {
    onStart = () => undefined;
    for (const { key } of swarm.nodes) swarm.database.unreachable.add(key);
    return hook(worker, (ms) => new Promise((resolve) => third.runtime.after(ms, resolve)));
  };
  void outcomeOf(third.kernel.restart(NAME));
  await swarm.advance(60_000);
  return swarm;
}

it.each([0, 100])(
  "logs a timer's rejected change %d ms later, if its start is still running",
  async (cleanupMs) => {
    const swarm = await restartIntoOutage((worker, sleep) => {
      void sleep(10).then(async () => {
        try {
          await worker.leave('g');
        } finally {
          if (cleanupMs) await sleep(cleanupMs);
        }
      });
      return sleep(50_000);
    });
    expect(swarm.story.join()).toContain(
      `"${NAME}" may not have left the group "g": saving the groups of "${NAME}" timed out after 10000 ms`,
    );
  },
);

it('covers repeated changes whose cleanup outlasts the first one, and logs unrelated errors', async () => {
  const swarm = await restartIntoOutage((worker, sleep) => {
    for (let second = 0; second < 15; second++)
      void sleep(second * 1_000).then(() => worker.leave('g').finally(() => sleep(1_200)));
    void sleep(12_000).then(() => Promise.reject(new TypeError('unrelated')));
    return sleep(50_000);
  });
  const thrown = swarm.story.filter((line) => line.includes('threw in "a callback"'));
  expect(thrown).toEqual([expect.stringContaining('TypeError: unrelated')]);
});

it('rejects the change that a start awaits in an outage', async () => {
  let outcome: unknown;
  await restartIntoOutage(async (worker) => void (outcome = await outcomeOf(worker.leave('g'))));
  expect(outcome).toBe('ERR_SWARM_OPERATION_TIMEOUT');
});
