// The database rejects the changes of a task or a reminder, whose side effects each restart would repeat.
import { describe, expect, it } from 'vitest';
import { DurableTask } from '../../../lib/kernel/workers/api/durable-task.js';
import { startNotebook } from '../harness/notebook.js';

type Job = ConstructorParameters<typeof DurableTask<undefined, unknown>>[0];

const FORBIDDEN = 'forbidden';
const LONGEST_BACKOFF_MS = 5 * 60_000;

/** Starts a worker whose database rejects any save with the word "forbidden". */
async function constrained(job: Job, charge = (): string => FORBIDDEN) {
  const create = () => ({ notes: [] as unknown[], job: new DurableTask(job) });
  const notebook = await startNotebook({
    ...{ create, isStored: true, tasks: [{ key: 'job', name: 'job' }] },
    handler: (pattern) => ({
      accepts: 'message',
      async invoke(instance, data, { worker }) {
        const self = instance as ReturnType<typeof create>;
        if (pattern === 'add') self.notes.push(data);
        if (pattern === 'start') self.job.start(undefined);
        if (pattern === 'remind') worker.remind(data as string, { inMs: 100 });
        if (pattern.startsWith('charge')) self.notes.push(charge());
        if (pattern === 'charge and save') await worker.save();
        return [...self.notes];
      },
    }),
  });
  const { swarm, host } = notebook;
  swarm.database.rejects = ({ state, reminders }) => `${state}${reminders}`.includes(FORBIDDEN);
  const failing = async () => (await swarm.settle(host.kernel.monitor.taskSearch().failingInStore())).tasks;
  const errors = () => swarm.story.filter((line) => line.includes("rejected the worker's changes"));
  return { ...notebook, failing, errors };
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
      expect(attempts.length).toBeLessThan(10);
      if (kind === 'retried') expect(attempts.slice(0, 5)).toEqual([1, 2, 3, 4, 5]);
      expect(await failing()).toMatchObject([
        { status: 'retrying', reason: expect.stringContaining('constraint') },
      ]);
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

  it("isn't blamed for a rejected call that interrupts its step", async () => {
    let attempts = 0;
    const { swarm, call, errors } = await constrained((task) =>
      task.step('render', () => new Promise(() => attempts++)),
    );
    await call('start');
    await swarm.advance(100);
    expect(await call('add', FORBIDDEN)).toBe('ERR_SWARM_NODE_UNAVAILABLE');
    await swarm.advance(400);
    expect([attempts, errors()]).toEqual([2, []]);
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

it.each(['charge', 'charge and save'])(
  'backs off if the changes of the reminder "%s" are rejected',
  async (pattern) => {
    let charges = 0;
    const { swarm, call, errors } = await constrained(
      async () => undefined,
      () => `${FORBIDDEN} ${++charges}`,
    );
    await call('remind', pattern);
    await swarm.advance(120_000);
    expect(charges).toBeGreaterThan(5);
    expect(charges).toBeLessThan(10);
    expect(errors()).toHaveLength(charges);

    swarm.database.rejects = undefined;
    await swarm.advance(LONGEST_BACKOFF_MS);
    expect(await call('read')).toEqual(['first', `${FORBIDDEN} ${charges}`]);
  },
);
