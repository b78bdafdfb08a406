// Calls that a move or a restart holds up must succeed, in the order in which they were sent (guarantee P5).
import { expect, it, vi } from 'vitest';
import { WorkerNotFoundError } from '../../../lib/common/errors/index.js';
import { promiseWithResolvers } from '../../../lib/common/runtime/promise-with-resolvers.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';
import type { SimulatedNode } from '../harness/simulated-swarm.js';

function addOrCreate(data: string, { kernel }: SimulatedNode): Promise<unknown> {
  const starter = { missing: { type: 'Notebook', args: undefined } };
  return kernel.call(NAME, { pattern: 'add', data, timeoutMs: 5_000, chain: [], starter });
}

it('keeps the order of calls while a busy node hands off their worker', async () => {
  const { swarm, host, send, call } = await startNotebook({ isReplicated: true });
  const notes = ['first'];
  const stopping = [];
  for (let tick = 0; tick < 12; tick++) {
    if (tick === 1) stopping.push(swarm.stop(host));
    swarm.pause(host);
    for (let ms = 0; ms < 1_800; ms += 600) {
      notes.push(`${tick}:${ms}`);
      void send('add', notes.at(-1));
      await swarm.advance(600);
    }
    swarm.resume(host);
    await swarm.advance(0.01);
  }
  await swarm.settle(Promise.all(stopping));
  expect(await call('read')).toEqual(notes);
});

it("postpones a restart if a failed move has ended the worker's pause", async () => {
  const { swarm, host } = await startNotebook({ isStored: true });
  const { manualRestarts, rows, host: workers } = partsOf(host);
  const release = swarm.database.stall(host.key);
  const reply = manualRestarts.onRequest(rows.get(NAME)!);
  await swarm.advance(10);
  workers.resume(NAME);
  release();
  expect(await swarm.settle(reply)).toMatchObject({ outcome: 'later' });
  expect(await swarm.settle(manualRestarts.restart(NAME))).toBe(true);
});

it('keeps the order of calls to a worker that moves while it waits for a restart', async () => {
  const { swarm, host, successor, third, send, call, until } = await startNotebook({ isReplicated: true });
  const { supervisor, rows } = partsOf(host);
  const arrivals = vi.spyOn(partsOf(successor).router, 'onCall');
  void send('add', 'forwarded');
  supervisor.stepAside(rows.get(NAME)!);
  const stopped = swarm.stop(host);
  await until(() => swarm.visibleRow(third, NAME)!.isSuspended);
  void send('add', 'parked');
  // Only the caller's node hears of the commit for a while.
  await until(() => partsOf(successor).host.has(NAME));
  swarm.network.cutOneWay(host.key, successor.key);
  await swarm.advance(200);
  expect(arrivals.mock.calls.length, 'the calls that have overtaken the forwarded one').toBe(0);
  swarm.network.heal();
  await swarm.settle(stopped);
  expect(await call('read')).toEqual(['first', 'forwarded', 'parked']);
});

it('keeps the order of calls that create a worker during a lookup of its name', async () => {
  const { swarm, third, call } = await startNotebook({ isReplicated: true });
  await call('stop');
  await swarm.advance(1_000);
  const add = (data: string, starter: object) =>
    outcomeOf(third.kernel.call(NAME, { pattern: 'add', data, timeoutMs: 5_000, chain: [], starter }));
  const missing = { type: 'Notebook', args: undefined };
  const replies = [add('never', { existingType: 'Notebook' }), add('a', { missing })];
  await swarm.advance(0.01);
  replies.push(add('b', { missing }));
  expect(await swarm.settle(Promise.all(replies))).toEqual(['ERR_SWARM_WORKER_NOT_FOUND', ['a'], ['a', 'b']]);
});

it("creates a worker if the call has joined a lookup, and another node's start then fails", async () => {
  const start = vi.fn<() => Promise<void> | void>();
  const { swarm, host, third, call, until } = await startNotebook({ isStored: true, start });
  await call('stop');
  await swarm.advance(1_000);
  const [lookup, otherStart] = [promiseWithResolvers<void>(), promiseWithResolvers<void>()];
  vi.spyOn(partsOf(third).registrar, 'awaitRow').mockReturnValueOnce(lookup.promise);
  start.mockReturnValueOnce(otherStart.promise);
  const read = { pattern: 'read', data: undefined, timeoutMs: 5_000, chain: [] };
  void outcomeOf(third.kernel.call(NAME, { ...read, starter: { existingType: 'Notebook' } }));
  const reply = outcomeOf(addOrCreate('a', third));
  void outcomeOf(host.kernel.register(NAME, 'Notebook', undefined, {}));
  await until(() => partsOf(third).index.get(NAME) !== undefined);
  lookup.resolve();
  await swarm.advance(100);
  otherStart.reject(new Error('not configured'));
  expect(await swarm.settle(reply)).toEqual(['a']);
});

it('lets concurrent requests share the restarts of a worker that starts slowly', async () => {
  const start = vi.fn();
  const { swarm, third } = await startNotebook({ isReplicated: true, start });
  start.mockImplementation(
    () => new Promise<void>((resolve) => swarm.scheduler.schedule(swarm.now + 4_000, resolve)),
  );
  const requests = [];
  for (let sent = 0; sent < 12; sent++, await swarm.advance(310))
    requests.push(outcomeOf(partsOf(third).manualRestarts.restart(NAME)));
  expect(new Set(await swarm.settle(Promise.all(requests)))).toEqual(new Set([true]));
  expect(start).toHaveBeenCalledTimes(3);
});

it.each([{ isReplicated: true }, { isStored: true }])(
  "keeps the order of a peer's calls if the host's own call starts an ended worker's successor (%o)",
  async (durability) => {
    const { swarm, host, third, send, call, until } = await startNotebook(durability);
    const { rows, stops, router } = partsOf(host);
    // The ending's commit waits for the store, or for its witness.
    const witness = stops['witness'];
    const commit = witness.commit.bind(witness);
    const { promise, resolve } = promiseWithResolvers<void>();
    vi.spyOn(witness, 'commit').mockImplementation((...args) => promise.then(() => commit(...args)));
    const release = durability.isStored ? swarm.database.stall(host.key) : resolve;
    const replies = [send('stop')];
    await until(() => stops.hasSuccessor(rows.get(NAME)!));
    for (const [place, note] of ['a', 'own', 'b'].entries()) {
      replies.push(addOrCreate(note, note === 'own' ? host : third));
      await until(() => router.waiting === place + 1);
    }
    release();
    await swarm.settle(Promise.all(replies));
    expect(await call('read')).toEqual(['own', 'a', 'b']);
  },
);

it.each([{}, { retryCalls: true, retryable: { readOnly: [], recorded: ['add'] } }])(
  'keeps the order of calls if only the later one reaches the successor (%o)',
  async (retries) => {
    const { swarm, host, third, send, call } = await startNotebook({ isStored: true, ...retries });
    // The caller's node hears of neither the ending nor the successor for a while.
    swarm.network.cutOneWay(host.key, third.key);
    const replies = [send('stop', undefined, host)];
    for (const note of ['a', 'own', 'b']) {
      replies.push(addOrCreate(note, note === 'own' ? host : third));
      await swarm.advance(100);
    }
    swarm.network.heal();
    await swarm.settle(Promise.all(replies));
    expect(await call('read')).toEqual(['own', 'a', 'b']);
  },
);

it('keeps the order of calls if a rejected one returns during a lookup of its name', async () => {
  const { swarm, host, third, send, call, until } = await startNotebook({ isReplicated: true });
  const { router, index } = partsOf(third);
  const answers = vi.spyOn(router, 'onAnswer').mockImplementation(() => undefined);
  swarm.network.cutOneWay(host.key, third.key);
  void send('stop', undefined, host);
  await swarm.advance(100);
  const replies = [addOrCreate('a', third), addOrCreate('b', third)];
  await swarm.advance(100);
  swarm.network.heal();
  await until(() => index.get(NAME) === undefined && answers.mock.calls.length >= 2);
  const [first, ...others] = answers.mock.calls;
  answers.mockRestore();
  router.onAnswer(...first!);
  // The name's coordinator needs no round trip for a lookup, so endless rounds would block its event loop.
  const lookups = vi.spyOn(partsOf(third).registrar, 'awaitRow');
  for (let round = 0; round < 5; round++) lookups.mockRejectedValueOnce(new WorkerNotFoundError(NAME));
  const read = { pattern: 'read', data: undefined, timeoutMs: 5_000, chain: [] };
  void outcomeOf(third.kernel.call(NAME, { ...read, starter: { existingType: 'Notebook' } }));
  await swarm.advance(0.01);
  expect(lookups).toHaveBeenCalledOnce();
  lookups.mockRestore();
  replies.push(addOrCreate('c', third));
  await swarm.advance(100);
  for (const answer of others) router.onAnswer(...answer);
  await swarm.settle(Promise.all(replies));
  expect(await call('read')).toEqual(['a', 'b', 'c']);
});

it("keeps the order of a host's calls if the earlier one went through the worker's former host", async () => {
  const { swarm, host, successor, send, call, until } = await startNotebook({ isReplicated: true });
  const { router } = partsOf(successor);
  // The forwarded call arrives only once the worker has ended, and has a successor.
  const arrivals = vi.spyOn(router, 'onCall').mockImplementation(() => undefined);
  expect(await partsOf(host).host.pause(NAME, 5_000)).toBe(true);
  const replies = [addOrCreate('a', successor)];
  const stopped = swarm.stop(host);
  await until(() => arrivals.mock.calls.length === 1);
  const [forwarded] = arrivals.mock.calls;
  arrivals.mockRestore();
  await swarm.settle(send('stop', undefined, successor));
  replies.push(addOrCreate('b', successor));
  await swarm.advance(100);
  router.onCall(...forwarded!);
  await swarm.settle(Promise.all([...replies, stopped]));
  expect(await call('read')).toEqual(['a', 'b']);
});

it("postpones a restart until a busy replica node has saved a reply's changes", async () => {
  const { swarm, host, send, until } = await startNotebook({ isReplicated: true });
  const { replicaSaver, manualRestarts } = partsOf(host);
  const confirmations = vi.spyOn(replicaSaver, 'onStatesSaved').mockImplementation(() => undefined);
  const reply = send('add', 'a');
  await until(() => confirmations.mock.calls.length > 0);
  const restarted = manualRestarts.restart(NAME);
  await swarm.advance(18_000);
  const delayed = [...confirmations.mock.calls];
  confirmations.mockRestore();
  for (const confirmation of delayed) replicaSaver.onStatesSaved(...confirmation);
  expect(await swarm.settle(Promise.all([reply, restarted]))).toEqual([['first', 'a'], true]);
});
