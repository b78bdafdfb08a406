// A stored worker that exceeds its restart limit stays in the store, so nobody may take it for deleted.
import { expect, it } from 'vitest';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { NAME, partsOf, startNotebook } from '../harness/notebook.js';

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
