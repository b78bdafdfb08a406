// A deploy renames or removes a step that has no result yet, but may have taken effect.
import { describe, expect, it } from 'vitest';
import type { TaskContext } from '../../../../../lib/kernel/workers/api/task-context.interface.js';
import { never } from '../support/host.js';
import { clerkWith, type Job, SETTLE_MS } from '../support/task-worker.js';

const HOUR = 60 * 60_000;

type Worker = Awaited<ReturnType<typeof clerkWith>>;
type Shape = (task: TaskContext, charge: () => Promise<unknown>) => Promise<unknown>;

const SHAPES: Record<string, Shape> = {
  'first step': (_, charge) => charge(),
  'later step': (task, charge) => task.step('quote', () => 1).then(charge),
  'parallel step': (task, charge) => Promise.all([task.step('quote', () => 1), charge()]),
};

async function move(worker: Worker): Promise<void> {
  await worker.host.pause('lamp', 1_000);
  worker.host.announceSteps('lamp');
  const packed = worker.host.packFields('lamp');
  worker.host.stop('lamp', 'moved');
  await worker.advance(0);
  await worker.start('lamp', undefined, { ...packed, isMove: true, wasPaused: true });
  worker.host.resume('lamp');
}

/** Starts a task whose step "charge" fails or hangs at its first attempt. */
async function paying(first: () => unknown, shape = SHAPES['first step']!) {
  const keys: string[] = [];
  const release =
    (name: string): Job =>
    async (task, clerk) => {
      await shape(task, () => task.step(name, (step) => (keys.push(step.idempotencyKey) > 1 ? 0 : first())));
      await task.update('log', () => clerk.log.push('paid'));
    };
  const worker = await clerkWith(release('charge'));
  await worker.begin();
  const deploy = async (job: Job): Promise<void> => {
    worker.code.job = job;
    await move(worker);
    await worker.advance(HOUR);
  };
  return { worker, keys, release, deploy };
}

const timesOut = () => Promise.reject(new Error('timed out'));
const STUCK = [
  { status: 'stuck', reason: expect.stringContaining('but the step "charge" may have taken effect') },
];

describe.each([
  ['has failed', timesOut],
  ['was interrupted by a move', never],
])('a step that %s', (_, first) => {
  it.each(Object.keys(SHAPES))('blocks a renamed %s until its name is restored', async (shape) => {
    const { worker, keys, release, deploy } = await paying(first, SHAPES[shape]);
    await deploy(release('charge card'));
    await deploy(release('charge card'));
    expect([worker.tasks(), keys.length]).toMatchObject([STUCK, 1]);
    await deploy(release('charge'));
    expect([worker.saved().log, worker.savedTasks(), keys]).toEqual([['paid'], [], [keys[0], keys[0]]]);
  });

  it('blocks a task that returns without it', async () => {
    const { worker, deploy } = await paying(first);
    await deploy(async () => undefined);
    expect(worker.tasks()).toMatchObject(STUCK);
  });

  it('is forgotten only by a retry with repeat', async () => {
    const { worker, keys, release, deploy } = await paying(first);
    await deploy(release('charge card'));
    await worker.run(({ job }) => job.retry('k'));
    expect(worker.tasks()).toMatchObject(STUCK);
    await worker.run(({ job }) => job.retry('k', { repeat: true }));
    expect([worker.saved().log, new Set(keys).size]).toEqual([['paid'], 2]);
  });

  it("doesn't keep a blocked task from being aborted", async () => {
    const { worker, keys, release, deploy } = await paying(first);
    await deploy(release('charge card'));
    await worker.run(({ job }) => job.abort('k'));
    expect([worker.savedTasks(), keys.length]).toEqual([[], 1]);
  });
});

it("keeps a step's name while the function throws before it", async () => {
  const { worker, keys, release, deploy } = await paying(timesOut);
  await deploy(() => Promise.reject(new Error('broken')));
  await deploy(release('charge card'));
  expect([worker.tasks(), keys.length]).toMatchObject([STUCK, 1]);
});

it("saves a step's name with the shutdown's one save, even beside a stuck handler", async () => {
  const { worker } = await paying(never);
  await worker.run(never);
  const revisions = worker.revisionCount();
  worker.host.interruptTasks();
  await worker.advance(SETTLE_MS);
  expect([worker.revisionCount() - revisions, worker.savedTasks()]).toMatchObject([
    1,
    [{ data: { isRunning: false, announced: ['charge'] } }],
  ]);
});

it("keeps a step's name in the saves that follow a shutdown's", async () => {
  const { worker } = await paying(never);
  worker.host.interruptTasks();
  await worker.run((clerk) => clerk.log.push('late'));
  expect([worker.saved().log, worker.savedTasks()]).toMatchObject([
    ['late'],
    [{ data: { announced: ['charge'] } }],
  ]);
});

it("lets a deploy rename a step that hasn't begun", async () => {
  const shape: Shape = (task, charge) => task.wait('go', { timeoutMs: HOUR / 2 }).then(charge);
  const { worker, keys, release, deploy } = await paying(() => 0, shape);
  await deploy(release('charge card'));
  expect([worker.saved().log, keys.length]).toEqual([['paid'], 1]);
});

it('retries a failed update whose kind an old row lacks', async () => {
  const worker = await clerkWith((task) => task.update('log', () => expect.unreachable()));
  await worker.begin();
  worker.code.job = (task, clerk) => task.update('log', () => clerk.log.push('fixed'));
  const [task] = worker.savedTasks();
  await worker.crash((state) => ({
    ...state,
    '@reminders': [{ ...task, data: { ...task!.data, error: undefined } }],
  }));
  await worker.advance(HOUR);
  expect(worker.saved().log).toEqual(['fixed']);
});
