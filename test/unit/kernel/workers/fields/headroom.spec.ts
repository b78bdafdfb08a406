import { expect, it } from 'vitest';
import type { TaskContext } from '../../../../../lib/kernel/workers/api/task-context.interface.js';
import { type Clerk, clerkWith, type Job } from '../support/task-worker.js';

const LIMIT = 1 << 20;
const forever = () => new Promise<never>(() => undefined);
type Worker = Awaited<ReturnType<typeof clerkWith>>;

/** Grows the state to its last byte, and returns the length of its text. */
async function fill(worker: Worker): Promise<number> {
  const write = (length: number) => worker.run((clerk) => void (clerk.log = ['x'.repeat(length)]));
  let length = LIMIT - 4096;
  for (let step = 2048; step >= 1; step /= 2) if (!(await write(length + step)).error) length += step;
  return length;
}

async function fullWith(job: Job, timeoutMs?: number): Promise<Worker> {
  const worker = await clerkWith(job);
  await worker.run((clerk) => clerk.job.start(null, { key: 'k', timeoutMs }));
  await fill(worker);
  return worker;
}

it('restarts a full worker whose step was running', async () => {
  const worker = await fullWith((task) => task.step('call', forever));
  await worker.crash();
  expect(await worker.run((clerk) => ++clerk.savings)).toEqual({ value: 1 });
});

it.each<[string, Parameters<Worker['run']>[0]]>([
  ['a field', (clerk) => void (clerk.log[0] += 'x')],
  ['a huge field', (clerk) => clerk.log.push('x'.repeat(3 * LIMIT))],
  ['a reminder', (_, { worker }) => worker.remind('run', { inMs: 60_000 })],
  ['a task', (clerk) => clerk.job.start(null)],
  ['a notification', (clerk) => clerk.job.notify('go', 1)],
])('gives no headroom to %s', async (_, grow) => {
  const worker = await fullWith((task) => task.step('call', forever));
  await worker.crash();
  expect((await worker.run(grow)).error).toBe('ERR_SWARM_PAYLOAD_TOO_LARGE');
});

it.each([100, 20_000])('saves a result of %d bytes that finds the state full', async (length) => {
  const finish: Array<(result: string) => void> = [];
  const worker = await fullWith(async (task) => {
    await task.step('charge', () => new Promise((resolve) => finish.push(resolve)));
    await task.sleep(5_000);
  });
  finish[0]!('x'.repeat(length));
  await worker.advance(100);
  await worker.run((clerk) => (clerk.log = []));
  await worker.advance(600_000);
  expect([finish.length, worker.tasks()]).toEqual([1, []]);
});

it("doesn't repeat a step whose last attempt fails on a full worker", async () => {
  const fail: Array<(error: Error) => void> = [];
  const [twin, worker] = await Promise.all(
    [forever, () => new Promise((_, reject) => fail.push(reject))].map(async (charge) => {
      const one = await clerkWith((task) => task.step('charge', charge, { attempts: 1, compensate() {} }));
      await one.run((clerk) => clerk.job.start(null, { key: 'k' }));
      return one;
    }),
  );
  const length = await fill(twin!);
  expect(await worker!.run((clerk) => void (clerk.log = ['x'.repeat(length)]))).toEqual({});
  fail[0]!(new Error('declined'));
  await worker!.advance(100);
  await worker!.run((clerk) => (clerk.log = []));
  await worker!.advance(600_000);
  expect([fail.length, worker!.tasks()]).toEqual([1, []]);
});

it("compensates a full worker's task after its timeout", async () => {
  let refunds = 0;
  const worker = await fullWith(async (task) => {
    await task.step('charge', () => 1, { compensate: () => refunds++ });
    await task.sleep(60_000);
  }, 5_000);
  await worker.advance(10_000);
  expect([refunds, worker.reasons(), worker.tasks()]).toEqual([1, [], []]);
});

it.each<[string, (clerk: Clerk) => unknown]>([
  ['throw', () => Promise.reject(new Error('down'))],
  ["don't fit", (clerk) => clerk.log.push('x'.repeat(100))],
])('keeps the backoff of reminders that %s', async (_title, handle) => {
  let runs = 0;
  const worker = await clerkWith(forever, {}, { due: (clerk) => ++runs < 100 && handle(clerk as Clerk) });
  await worker.run((_, ctx) => ['a', 'b', 'c'].map((key) => ctx.worker.remind('due', { inMs: 2_000, key })));
  await fill(worker);
  await worker.advance(1_000);
  // The first failed save is shared with the next reminder, which may undo its backoff once.
  expect(runs).toBeLessThanOrEqual(4);
  expect(worker.saved()['@reminders']!.map(({ failures }) => failures)).toEqual([1, 1, 1]);
});

it('ends a sleep on a full worker, so that its task can make room', async () => {
  const worker = await fullWith(async (task, clerk) => {
    await task.sleep(5_000);
    await task.update('prune', () => void (clerk.log = []));
  });
  await worker.advance(5_000);
  expect([worker.saved().log.length, worker.tasks()]).toEqual([0, []]);
});

it('neither repeats nor compensates the steps whose results exceed the headroom', async () => {
  const finish: Array<(result: string) => void> = [];
  const worker = await clerkWith(async (task, clerk) => {
    await task
      .step('charge', () => new Promise((resolve) => finish.push(resolve)), { attempts: 1 })
      .catch(() => task.update('refund', () => clerk.savings++));
    await task.sleep(60_000);
  });
  await worker.run(({ job }) => Array.from({ length: 10 }, () => job.start(null)));
  await fill(worker);
  expect(finish).toHaveLength(10);
  for (const resolve of finish) resolve('x'.repeat(24_000));
  await worker.advance(1_000);
  await worker.crash();
  await worker.run((clerk) => (clerk.log = []));
  await worker.advance(600_000);
  const reason = expect.stringContaining('the step "charge" has run, but has no saved result');
  expect(worker.tasks()).toMatchObject(Array.from({ length: 5 }, () => ({ status: 'stuck', reason })));
  expect([finish.length, worker.saved().savings]).toEqual([10, 0]);
});

it("remembers that a step has run, even if the next message doesn't fit either", async () => {
  const finish: Array<(result: string) => void> = [];
  const worker = await fullWith(async (task) => {
    await task.step('charge', () => new Promise((resolve) => finish.push(resolve)));
    if (finish.length === 1) worker.post((clerk) => clerk.log.push('more'));
    await task.sleep(60_000);
  });
  finish[0]!('x'.repeat(200_000));
  await worker.advance(100);
  await worker.run((clerk) => (clerk.log = []));
  await worker.advance(600_000);
  expect([finish.length, worker.tasks()]).toMatchObject([1, [{ status: 'stuck' }]]);
});

/** Each field still fits by itself. */
const overfill = (clerk: Clerk) => void (clerk.savings = 'x'.repeat(50_000) as never);

it.each<[string, (task: TaskContext, clerk: Clerk) => Promise<unknown>]>([
  ['an update', (task, clerk) => task.update('grow', () => overfill(clerk))],
  ['withState()', (task, clerk) => task.step('grow', (step) => step.withState(() => overfill(clerk)))],
  ['a result', (task) => task.step('grow', () => 'x'.repeat(200_000))],
])("doesn't interrupt a parallel step if %s doesn't fit", async (kind, grow) => {
  const finish: Array<(result: string) => void> = [];
  const worker = await clerkWith((task, clerk) =>
    Promise.all([
      task.step('charge', () => new Promise((resolve) => finish.push(resolve))),
      grow(task, clerk),
    ]),
  );
  await worker.run((clerk) => void (clerk.log = ['x'.repeat(LIMIT - 20_000)]));
  await worker.begin();
  await worker.advance(10_000);
  expect(worker.reasons()[0]).toContain('the state of');
  finish[0]!('paid');
  await worker.run((clerk) => (clerk.log = []));
  await worker.advance(600_000);
  expect([finish.length, worker.tasks()]).toMatchObject([
    1,
    kind === 'a result' ? [{ status: 'stuck' }] : [],
  ]);
});

/** Returns a worker that exceeds the limit only because its tasks have failed. */
async function withFailedTasks() {
  const service = { isDown: true, sent: 0 };
  const worker = await clerkWith((task) =>
    task.step('send', () => (service.isDown ? Promise.reject(new Error('x'.repeat(200))) : ++service.sent)),
  );
  await worker.run((clerk) => {
    clerk.log = ['x'.repeat(LIMIT - 14_000)];
    for (let task = 0; task < 50; task++) clerk.job.start(null);
  });
  await worker.advance(100);
  return { worker, service };
}

it('retries the steps whose failures have filled the state', async () => {
  const { worker, service } = await withFailedTasks();
  service.isDown = false;
  await worker.advance(10_000);
  expect([service.sent, worker.tasks()]).toEqual([50, []]);
});

it("doesn't count failures against a handler's changes", async () => {
  const { worker } = await withFailedTasks();
  const write = (length: number) => worker.run((clerk) => clerk.log.push('x'.repeat(length)));
  expect(await write(100)).toEqual({ value: 2 });
  expect((await write(10_000)).error).toBe('ERR_SWARM_PAYLOAD_TOO_LARGE');
});

it('compensates a task whose own updates have used up the headroom', async () => {
  let refunds = 0;
  const worker = await fullWith(async (task) => {
    await task.step('charge', () => 1, { compensate: () => refunds++ });
    await task.sleep(5_000);
    await task.update('large', () => 'x'.repeat(LIMIT / 8 - 2_000));
    for (let n = 0; n < 20; n++) await task.update(`small ${n}`, () => 'x'.repeat(200));
  }, 10_000);
  await worker.advance(15_000);
  expect([refunds, worker.tasks()]).toEqual([1, []]);
});

it("keeps another task out of a compensation's headroom", async () => {
  const bank = { isDown: true, refunds: 0 };
  const compensate = () => (bank.isDown ? Promise.reject(new Error('down')) : bank.refunds++);
  const worker = await clerkWith(async (task) => {
    await task.step('charge', () => 1, { compensate });
    await task.sleep(5_000);
    await task.update('large', () => 'x'.repeat(LIMIT / 8 - 2_000));
    for (let n = 0; n < 60; n++) await task.update(`small ${n}`, () => 'x'.repeat(700));
  });
  await worker.run(({ job }) => [job.start(null, { timeoutMs: 3_000 }), job.start(null)]);
  await fill(worker);
  await worker.advance(6_000);
  bank.isDown = false;
  await worker.advance(30_000);
  expect(bank.refunds).toBe(1);
});
