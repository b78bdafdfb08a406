// The database rejects the changes of a task or a reminder, whose side effects each restart would repeat.
import { describe, expect, it } from 'vitest';
import { DurableTask } from '../../../lib/kernel/workers/api/durable-task.js';
import type { WorkerDefinition } from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { scopeStorage } from '../../../lib/kernel/workers/handlers/call-scope.js';
import { REJECTED } from '../../../lib/kernel/workers/reminders/rejected-attempts.js';
import { startNotebook } from '../harness/notebook.js';

type Job = ConstructorParameters<typeof DurableTask<undefined, unknown>>[0];

const FORBIDDEN = 'forbidden';
const LONGEST_BACKOFF_MS = 5 * 60_000;

/** Starts a worker whose database rejects any save with the word "forbidden". */
async function constrained(
  job: Job,
  charge = (): string => FORBIDDEN,
  concurrency = 1,
  more: Partial<WorkerDefinition> = {},
) {
  let latest!: { notes: unknown[]; job: DurableTask<undefined> };
  const create = () => (latest = { notes: [], job: new DurableTask(job) });
  const notebook = await startNotebook({
    ...{
      create,
      concurrency,
      isStored: true,
      ...(concurrency === 1 && { tasks: [{ key: 'job', name: 'job' }] }),
      ...more,
    },
    handler: (pattern) => ({
      accepts: 'message',
      async invoke(instance, data, { worker }) {
        const self = instance as typeof latest;
        if (pattern === 'add') self.notes.push(data);
        if (pattern === 'count') self.notes[1] = Number(self.notes[1] ?? 0) + 1;
        if (pattern === 'start') self.job.start(undefined);
        if (pattern === 'remind') worker.remind(data as string, { inMs: 100 });
        if (pattern.startsWith('charge')) self.notes.push(charge());
        if (pattern === 'charge and save') await worker.save();
        if (pattern === 'charge early') worker.save().catch(() => undefined);
        return [...self.notes];
      },
    }),
  });
  const { swarm, host } = notebook;
  swarm.database.rejects = ({ state, reminders }) => `${state}${reminders}`.includes(FORBIDDEN);
  const failing = async () => (await swarm.settle(host.kernel.monitor.taskSearch().failingInStore())).tasks;
  const errors = () => swarm.story.filter((line) => line.includes(REJECTED));
  /** Sends a call every 2 ms, so that every save includes one. */
  const flood = (pattern: string): void => {
    void notebook.send(pattern);
    notebook.third.runtime.after(2, () => flood(pattern));
  };
  /** Sends a rejected call that arrives immediately, and isn't the calling step's own. */
  const intrude = (): void => scopeStorage.exit(() => void notebook.send('add', FORBIDDEN, host));
  return { ...notebook, intrude, failing, errors, flood, notes: () => latest.notes };
}

describe('a task', () => {
  it.each(['sequential', 'parallel', 'retried'])(
    'backs off if the result of a %s step is rejected',
    async (kind) => {
      const attempts: number[] = [];
      let receipts = 0;
      const { swarm, call, failing } = await constrained(async (task) => {
        const charge = task.step('charge', ({ attempt }) => {
          if (attempts.push(attempt) < 3 && kind === 'retried') throw new Error('declined');
          return FORBIDDEN;
        });
        await (kind === 'parallel' ? Promise.all([charge, task.sleep(200_000)]) : charge);
        await task.step('receipt', () => receipts++);
      });
      await call('start');
      await swarm.advance(120_000);
      expect(attempts.length).toBeGreaterThan(5);
      expect(attempts.length).toBeLessThan(kind === 'retried' ? 13 : 11);
      if (kind === 'retried') expect(attempts.slice(0, 5)).toEqual([1, 2, 3, 3, 3]);
      expect(await failing()).toMatchObject([{ status: 'retrying', reason: REJECTED }]);
      expect(await call('add', 'second')).toEqual(['first', 'second']);

      swarm.database.rejects = undefined;
      await swarm.advance(LONGEST_BACKOFF_MS);
      expect([receipts, await failing()]).toEqual([1, []]);
    },
  );

  it('backs off even if another of its operations is stuck', async () => {
    let attempts = 0;
    const { swarm, call } = await constrained((task) =>
      Promise.all([task.step('charge', () => `${FORBIDDEN} ${++attempts}`), task.sleep(NaN)]),
    );
    await call('start');
    await swarm.advance(30_000);
    expect(attempts).toBeGreaterThan(3);
    expect(attempts).toBeLessThan(8);
  });

  it('keeps its backoff while another branch makes progress', async () => {
    let charges = 0;
    const { swarm, host, call } = await constrained(async (task) => {
      const poll = async () => {
        for (;;) await task.sleep(50);
      };
      const charge = () =>
        new Promise((resolve) => host.runtime.after(200, () => resolve(`${FORBIDDEN} ${++charges}`)));
      await Promise.all([task.step('charge', charge), poll()]);
    });
    await call('start');
    await swarm.advance(60_000);
    expect(charges).toBeGreaterThan(3);
    expect(charges).toBeLessThan(10);
  });

  it.each(['update', 'withState'])("isn't blamed if rejected calls share its saves in %s()", async (kind) => {
    let runs = 0;
    const { swarm, intrude, call, failing } = await constrained(async (task) => {
      const interruptedAt = ++runs * 3;
      const change = (index: number) => {
        if (runs < 5 && index === interruptedAt) intrude();
      };
      if (kind === 'update') for (let at = 0; at < 20; at++) await task.update('write', () => change(at));
      else
        await task.step('write', async ({ withState }) => {
          for (let at = 0; at < 20; at++) await withState(() => change(at));
        });
    });
    const saved: unknown[] = [];
    const { rejects } = swarm.database;
    swarm.database.rejects = (save) => saved.push(save.reminders) > 0 && rejects!(save);
    await call('start');
    await swarm.advance(10_000);
    expect([runs, await failing()]).toEqual([5, []]);
    expect(saved.join()).not.toContain(REJECTED);
  });

  it("isn't blamed if a rejected call shares the save of each result", async () => {
    let charges = 0;
    const { swarm, intrude, call, failing } = await constrained((task) =>
      task.step('charge', () => {
        if (++charges < 5) intrude();
      }),
    );
    const saved: unknown[] = [];
    const { rejects } = swarm.database;
    swarm.database.rejects = (save) => saved.push(save.reminders) > 0 && rejects!(save);
    await call('start');
    await swarm.advance(10_000);
    expect([charges, saved.join().includes(REJECTED), await failing()]).toEqual([5, false, []]);
  });

  it("isn't blamed if a timer's rejected change precedes each result", async () => {
    let charges = 0;
    const { swarm, call, failing, notes } = await constrained((task) =>
      task.step('charge', () => {
        const current = notes();
        if (++charges < 5) queueMicrotask(() => current.push(FORBIDDEN));
      }),
    );
    const saved: unknown[] = [];
    const { rejects } = swarm.database;
    swarm.database.rejects = (save) => saved.push(save.reminders) > 0 && rejects!(save);
    await call('start');
    await swarm.advance(10_000);
    expect([charges, saved.join().includes(REJECTED), await failing()]).toEqual([5, false, []]);
  });

  it('backs off while healthy calls share its saves', async () => {
    let charges = 0;
    const { swarm, call, flood } = await constrained((task) =>
      task.step('charge', () => `${FORBIDDEN} ${++charges}`).then(() => task.sleep(1)),
    );
    await call('start');
    flood('count');
    await swarm.advance(2_500);
    expect(charges).toBeGreaterThan(2);
    expect(charges).toBeLessThan(6);
  });

  it.each([
    ['charge', 'alone'],
    ['charge and save', 'alone'],
    ['charge', 'with retries'],
    ['charge', 'among healthy calls'],
  ])('backs off if its call to its own worker is rejected ("%s", %s)', async (pattern, how) => {
    let steps = 0;
    const { swarm, host, send, call, flood, failing } = await constrained(
      (task) => task.step('call', () => (steps++, send(pattern, undefined, host))),
      undefined,
      1,
      how === 'with retries' ? { retryCalls: true, retryable: { readOnly: [], recorded: [pattern] } } : {},
    );
    await call('start');
    if (how === 'among healthy calls') flood('count');
    await swarm.advance(2_500);
    expect(steps).toBeLessThan(5);
    expect(await failing()).toMatchObject([{ status: 'retrying', reason: REJECTED }]);
  });

  it("counts one failure if its call to its own worker is rejected, and so is the call's retry", async () => {
    let steps = 0;
    const { swarm, host, send, call, failing } = await constrained(
      (task) => task.step('call', () => (steps++, send('charge', undefined, host))),
      undefined,
      1,
      { retryCalls: true, retryable: { readOnly: [], recorded: ['charge'] } },
    );
    await call('start');
    await swarm.advance(30_000);
    // The first rejection only makes the step a suspect.
    expect(await failing()).toMatchObject([{ attempts: steps - 1 }]);
  });

  it.each(['precedes', 'follows'])("isn't blamed if a rejected call %s its own call", async (order) => {
    let steps = 0;
    const { swarm, host, send, intrude, call, failing, notes } = await constrained((task) =>
      task.step('call', () => {
        if (++steps < 5 && order === 'precedes') intrude();
        const own = send('add', 'own', host);
        if (steps < 5 && order === 'follows') intrude();
        return own;
      }),
    );
    const saved: unknown[] = [];
    const { rejects } = swarm.database;
    swarm.database.rejects = (save) => saved.push(save.reminders) > 0 && rejects!(save);
    await call('start');
    await swarm.advance(10_000);
    expect([steps, saved.join().includes(REJECTED), await failing()]).toEqual([5, false, []]);
    expect(notes()).toContain('own');
  });

  it('backs off if each run is rejected at another point of its step', async () => {
    let runs = 0;
    const { swarm, call, notes } = await constrained((task) =>
      task.step('write', async ({ withState }) => {
        for (let at = ++runs % 5; at >= 0; at--) await withState(() => notes().push(at || FORBIDDEN));
      }),
    );
    await call('start');
    await swarm.advance(60_000);
    expect(runs).toBeGreaterThan(4);
    expect(runs).toBeLessThan(10);
  });

  it.each<[string, (reminders: string) => boolean]>([
    ["step's error", () => false],
    ['backoff', (reminders) => reminders.includes(REJECTED)],
  ])('backs off if its %s is rejected too', async (_, isRejected) => {
    let charges = 0;
    const { swarm, call } = await constrained((task) =>
      task.step('charge', () => Promise.reject(new Error(`${FORBIDDEN} ${++charges}`))),
    );
    const { rejects } = swarm.database;
    swarm.database.rejects = (save) => rejects!(save) || isRejected(save.reminders ?? '');
    await call('start');
    await swarm.advance(60_000);
    expect(charges).toBeGreaterThan(4);
    expect(charges).toBeLessThan(10);
    expect(await call('add', 'second')).toEqual(['first', 'second']);
  });

  it("doesn't repeat a sleep whose end is rejected", async () => {
    let receipts = 0;
    const { swarm, call } = await constrained(async (task) => {
      await task.sleep(30_000);
      await task.step('receipt', () => receipts++);
    });
    await call('start');
    await swarm.advance(29_000);
    swarm.database.rejects = ({ reminders }) => Boolean(reminders?.includes('"steps":[{'));
    await swarm.advance(2_000);
    expect(receipts).toBe(0);
    swarm.database.rejects = undefined;
    await swarm.advance(5_000);
    expect(receipts).toBe(1);
  });
});

describe.each([1, 4])('a reminder with a concurrency of %i', (concurrency) => {
  const idle: Job = async () => undefined;

  it.each(['charge', 'charge and save'])('backs off if the changes of "%s" are rejected', async (pattern) => {
    let charges = 0;
    const { swarm, call, errors } = await constrained(idle, () => `${FORBIDDEN} ${++charges}`, concurrency);
    await call('remind', pattern);
    await swarm.advance(120_000);
    expect(charges).toBeGreaterThan(5);
    expect(charges).toBeLessThan(11);
    expect(errors()).toHaveLength(charges - 1);

    swarm.database.rejects = undefined;
    await swarm.advance(LONGEST_BACKOFF_MS);
    expect(await call('read')).toEqual(['first', `${FORBIDDEN} ${charges}`]);
  });

  it("isn't blamed for a timer's change during its backoff", async () => {
    let charges = 0;
    const charge = () => (++charges < 3 ? FORBIDDEN : 'paid');
    const { swarm, call, until, errors, notes } = await constrained(idle, charge, concurrency);
    await call('remind', 'charge');
    await until(() => errors().length > 0);
    await swarm.advance(100);
    notes().push(FORBIDDEN);
    await swarm.advance(10_000);
    expect([charges, errors().length, notes()]).toEqual([3, 1, ['first', 'paid']]);
  });

  it("isn't blamed if a rejected call follows each attempt", async () => {
    let charges = 0;
    const charge = () => {
      if (++charges < 5) void send('add', FORBIDDEN, host);
      return 'paid';
    };
    // The early save is still running when the attempt ends, so the attempt's end and the call would share the next.
    const { swarm, host, send, call, errors } = await constrained(idle, charge, concurrency);
    await call('remind', 'charge early');
    await swarm.advance(10_000);
    expect(errors()).toEqual([]);
    expect(charges).toBeGreaterThan(1);
  });
});
