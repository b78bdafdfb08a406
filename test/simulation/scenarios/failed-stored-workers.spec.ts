// A stored worker that exceeds its restart limit stays in the store, so nobody may take it for deleted.
import { describe, expect, it } from 'vitest';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { NAME, outcomeOf, partsOf, startNotebook } from '../harness/notebook.js';
import type { SimulatedNode, SimulationOptions } from '../harness/simulated-swarm.js';

const supervision = { restart: 'transient', maxRestarts: 0, withinMs: 60_000 } as const;

const WITH_READS: Partial<WorkerDefinition> = {
  handler: (pattern) => ({
    accepts: 'message',
    isReadOnly: pattern === 'read',
    invoke(instance, note) {
      const { notes } = instance as { notes: unknown[] };
      return pattern === 'add' ? notes.push(note) : notes.join();
    },
  }),
};

/** Starts a worker that stops after a rejected save, and takes 200 ms to do so. */
async function failing(more: Partial<WorkerDefinition> = {}) {
  const die = (): Promise<void> => new Promise((resolve) => notebook.host.runtime.after(200, resolve));
  const notebook = await startNotebook({ isStored: true, supervision, die, ...more });
  notebook.swarm.database.rejects = ({ state }) => state?.includes('forbidden') === true;
  return notebook;
}

it('holds the calls that arrive while the worker stops', async () => {
  const { swarm, send, call } = await failing();
  void send('add', 'forbidden');
  await swarm.advance(100);
  expect(await call('add', 'second')).toEqual(['first', 'second']);
});

it("doesn't tell a read behind the rejected save that the worker is missing", async () => {
  const { swarm, host, send, until } = await failing(WITH_READS);
  void send('add', 'forbidden');
  await until(() => partsOf(host).host.stateOf(NAME)?.isSaved === false);
  expect(await swarm.settle(send('read', undefined, host))).toBe('ERR_SWARM_NODE_UNAVAILABLE');
});

it('continues a subscription', async () => {
  const { swarm, third, call } = await failing(WITH_READS);
  const seen: unknown[] = [];
  const record = (item: unknown = 'completed'): boolean => seen.push(item) > 0;
  const query = { feed: undefined, pattern: 'read', data: undefined };
  third.kernel.subscribe(NAME, query, { next: record, error: record, complete: record });
  await swarm.advance(100);
  await call('add', 'forbidden');
  await swarm.advance(1_000);
  await call('add', 'second');
  await swarm.advance(1_000);
  expect(seen).toEqual(['first', 'first,second']);
});

it("doesn't let a cast keep waking a worker that fails after each start", async () => {
  let starts = 0;
  const { swarm, call, third } = await failing({
    start: (_, worker) => void (starts++ > 0 && worker.fail(new Error('broken'))),
  });
  await call('add', 'forbidden');
  third.kernel.cast(NAME, { pattern: 'read', data: undefined });
  await swarm.advance(30_000);
  expect(starts).toBeGreaterThan(1);
  expect(starts).toBeLessThan(30);
});

it("refuses the queued messages, so that a backlog can't keep restarting the worker", async () => {
  let starts = 0;
  const notebook = await startNotebook(
    {
      isStored: true,
      supervision,
      start: () => void starts++,
      handler: () => ({
        accepts: 'message',
        async invoke(_, __, { worker }) {
          await new Promise<void>((resolve) => notebook.host.runtime.after(100, resolve));
          worker.fail(new Error('broken'));
        },
      }),
    },
    { isUnused: true },
  );
  const { swarm, host, third, send } = notebook;
  const events: string[] = [];
  host.kernel.onEvent(({ type }) => events.push(type));
  void send('poll');
  third.kernel.cast(NAME, { pattern: 'poll', data: undefined });
  const queued = send('poll');
  await swarm.advance(10_000);
  expect([starts, await queued]).toEqual([1, 'ERR_SWARM_NODE_UNAVAILABLE']);
  expect(events).toContain('message-dropped');
});

describe('the queued messages through ref()', () => {
  const starter = { missing: { type: 'Notebook', args: undefined } };

  /** Starts a worker that fails 100 ms into the message "fail". */
  async function breaking(more: Partial<WorkerDefinition> = {}, options: Partial<SimulationOptions> = {}) {
    const handler: WorkerDefinition['handler'] = (pattern) => ({
      accepts: 'message',
      async invoke(instance, note, { worker }) {
        const { notes } = instance as { notes: unknown[] };
        if (pattern === 'add') notes.push(note);
        if (pattern !== 'fail') return notes.join();
        await new Promise<void>((resolve) => notebook.host.runtime.after(100, resolve));
        return worker.fail(new Error('broken'));
      },
    });
    const notebook = await startNotebook({ isStored: true, supervision, handler, ...more }, options);
    const add = ({ kernel }: SimulatedNode, data: string, idempotencyKey?: string) =>
      outcomeOf(
        kernel.call(NAME, { pattern: 'add', data, timeoutMs: 5_000, chain: [], starter, idempotencyKey }),
      );
    const cast = (pattern: string, data?: string) =>
      notebook.host.kernel.cast(NAME, { pattern, data, starter });
    return { ...notebook, add, cast };
  }

  it('wake the worker, and stay ahead of later ones', async () => {
    const { swarm, host, add, cast } = await breaking();
    cast('fail');
    for (const data of ['a', 'b']) cast('add', data);
    await swarm.advance(101);
    expect(await swarm.settle(add(host, 'c'))).toBe('first,a,b,c');
  });

  it.each([
    [undefined, undefined],
    ['key', undefined],
    [undefined, 'key'],
  ])("include another node's calls, in order, with the keys %s and %s", async (one, other) => {
    const { swarm, third, send, add } = await breaking();
    void send('fail');
    const replies = Promise.all([add(third, 'a', one), add(third, 'b', other)]);
    expect(await swarm.settle(replies)).toEqual(['first,a', 'first,a,b']);
  });

  it("include another node's casts", async () => {
    const { swarm, third, send, call } = await breaking();
    void send('fail');
    for (const data of ['a', 'b']) third.kernel.cast(NAME, { pattern: 'add', data, starter });
    await swarm.advance(1_000);
    expect(await call('read')).toBe('first,a,b');
  });

  it('include the calls of the previous release', async () => {
    const { swarm, third, send, add } = await breaking({}, { isReleased: (index) => index === 2 });
    void send('fail');
    expect(await swarm.settle(add(third, 'a'))).toBe('first,a');
  });

  it("don't outlast an unregister() that follows the failure", async () => {
    const { swarm, third, call, cast } = await breaking();
    cast('fail');
    cast('add', 'a');
    await swarm.advance(200);
    expect(await swarm.settle(third.kernel.unregister(NAME))).toBe(true);
    await swarm.advance(5_000);
    expect(await call('read')).toBe('ERR_SWARM_WORKER_NOT_FOUND');
  });

  it('restart a worker that keeps failing only once each', async () => {
    let starts = 0;
    const { swarm, call, cast } = await breaking({ start: () => void starts++ });
    for (let count = 0; count < 20; count++) cast('fail');
    await swarm.advance(10_000);
    expect(starts).toBe(20);
    expect(await call('read')).toBe('first');
  });

  it("don't include the casts of the worker's own start", async () => {
    let starts = 0;
    const { swarm, host, cast } = await breaking({
      start() {
        if (starts++ > 0) for (const pattern of ['fail', 'fail']) cast(pattern);
      },
    });
    await swarm.settle(host.kernel.restart(NAME));
    await swarm.advance(10_000);
    expect(starts).toBe(2);
  });

  it('follow the worker if its node shuts down', async () => {
    const { swarm, host, third, send, add } = await breaking();
    void send('fail');
    const reply = add(third, 'a');
    await swarm.advance(110);
    await swarm.settle(host.kernel.stop());
    expect(await swarm.settle(reply)).toBe('first,a');
  });
});
