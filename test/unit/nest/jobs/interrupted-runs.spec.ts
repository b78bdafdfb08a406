import { once } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import type { SwarmTick } from '../../../../lib/index.js';
import { promiseWithResolvers } from '../../../../lib/common/runtime/promise-with-resolvers.js';
import { CronWorker } from '../../../../lib/nest/jobs/cron-worker.js';
import { memoryStore } from '../../../../lib/stores/memory-store.js';
import { JobSwarm, type JobSwarmOptions } from './support/job-swarm.js';

const SECOND = 1_000;
/** A schedule that is due once, 20 seconds after the simulation starts. */
const ONCE = '20 0 0 1 1 * 2020';

const never = (): Promise<void> => new Promise(() => undefined);

const SETUPS: ReadonlyArray<readonly [string, () => JobSwarmOptions]> = [
  ['replicas', () => ({})],
  ['a store', () => ({ hasStore: true, boot: { store: memoryStore() } })],
  [
    'a store and a quorum',
    () => ({
      hasStore: true,
      boot: { store: memoryStore(), kernel: { strategy: staticQuorumRing({ size: 2 }) } },
    }),
  ],
];

async function duringFirstRun(options: JobSwarmOptions, nodes = 3): Promise<JobSwarm> {
  const job = new JobSwarm({ expression: ONCE, rerun: true, ...options });
  await job.form(nodes);
  await job.until(() => job.runs.length === 1);
  return job;
}

/** Replaces the job's node, like an orchestrator would. */
async function replaceHost(job: JobSwarm, how: 'crash' | 'stop'): Promise<void> {
  const host = job.host();
  await job[how](host);
  await job.advance(SECOND);
  job.boot({}, Number(host.key.split(':')[1]));
}

describe.each(SETUPS)('with %s', (_, setup) => {
  it('reruns a run that crashes its node twice, with backoff, and then reports it as missed', async () => {
    const job = await duringFirstRun({ ...setup(), work: never });
    for (const attempts of [2, 3]) {
      await replaceHost(job, 'crash');
      await job.until(() => job.runs.length === attempts, 60 * SECOND);
    }
    expect(job.missed).toEqual([]);
    await replaceHost(job, 'crash');
    await job.advance(70 * SECOND);
    const [first, second, third] = job.runs.map(({ beganAt }) => beganAt);
    expect(job.runs).toHaveLength(3);
    expect(second! - first!).toBeGreaterThan(2 * SECOND);
    expect(third! - second!).toBeGreaterThan(20 * SECOND);
    expect(job.missed).toMatchObject([
      { due: job.runs[0]!.due, reason: expect.stringMatching(/isn't rerun/) },
    ]);
  });

  it.each([
    ['returns', ({ signal }: SwarmTick) => once(signal, 'abort')],
    ['throws', ({ signal }: SwarmTick) => once(signal, 'abort').then(() => signal.throwIfAborted())],
    ['ignores its signal', never],
  ])('reruns a run that %s during a deploy, with no limit on reruns', async (_how, work) => {
    const job = await duringFirstRun({ ...setup(), work });
    for (const attempts of [2, 3, 4, 5]) {
      await replaceHost(job, 'stop');
      await job.until(() => job.runs.length === attempts, 10 * SECOND);
      await job.advance(3 * SECOND);
    }
    await replaceHost(job, 'crash');
    await job.until(() => job.runs.length === 6, 15 * SECOND);
    expect([job.missed, job.failed]).toEqual([[], []]);
  });

  it("doesn't rerun a run that blocked its event loop and then finished", async () => {
    const blocked = promiseWithResolvers<void>();
    const job = await duringFirstRun({ ...setup(), work: () => blocked.promise });
    const host = job.host();
    job.pause(host);
    await job.advance(12 * SECOND);
    blocked.resolve();
    await job.advance(1);
    job.resume(host);
    await job.advance(70 * SECOND);
    expect([job.runs.length, job.missed]).toEqual([1, []]);
    expect(await job.swarm.settle(host.client.list())).toMatchObject([
      { running: false, lastRun: { error: undefined } },
    ]);
  });

  it("waits 30 seconds before rerunning a silent node's run", async () => {
    const job = await duringFirstRun({ ...setup(), work: never });
    job.pause(job.host());
    await job.advance(32 * SECOND);
    expect(job.runs).toHaveLength(1);
    await job.until(() => job.runs.length === 2, 10 * SECOND);
  });
});

it("reports that the outcome of a silent node's run is unknown", async () => {
  const job = await duringFirstRun({ rerun: false, work: never });
  job.pause(job.host());
  await job.until(() => job.missed.length === 1);
  expect(job.missed[0]!.reason).toMatch(/^its outcome is unknown, because .* went silent/);
});

describe('a paused node that gets its job back, without a store', () => {
  /** Pauses the job's node for ten seconds, just before it records the run, or just after the record has left. */
  async function pausedAtRecord(options: JobSwarmOptions, hasLeft: boolean): Promise<JobSwarm> {
    const job = new JobSwarm({ expression: ONCE, ...options });
    await job.form(3);
    await job.advance(5 * SECOND);
    const host = job.host();
    const worker = CronWorker.prototype as unknown as { run(): Promise<void> };
    const run = vi.spyOn(worker, 'run');
    await job.until(() => run.mock.calls.length > 0);
    run.mockRestore();
    if (hasLeft) await job.advance(0.5);
    job.pause(host);
    await job.advance(10 * SECOND);
    job.resume(host);
    await job.advance(60 * SECOND);
    return job;
  }

  it("doesn't repeat the run that it was recording", async () => {
    const { runs } = await pausedAtRecord({ rerun: false }, false);
    expect(runs).toHaveLength(1);
  });

  it('makes the attempt that the other node was waiting for', async () => {
    const { runs, missed } = await pausedAtRecord({ rerun: true, lateMs: 5 * SECOND }, true);
    expect([runs.length, missed]).toEqual([1, []]);
  });

  it("reruns the other node's run that its return has aborted", async () => {
    const job = new JobSwarm({ expression: ONCE, rerun: true, work: ({ signal }) => once(signal, 'abort') });
    await job.form(3);
    await job.advance(5 * SECOND);
    const host = job.host();
    job.pause(host);
    await job.until(() => job.runs.length === 1);
    job.resume(host);
    await job.advance(30 * SECOND);
    expect([job.runs.map(({ node }) => node === host.key), job.missed]).toEqual([[false, true], []]);
  });
});

it('reruns or reports the interrupted run of each side of a partition', async () => {
  const job: JobSwarm = new JobSwarm({
    expression: '0 0 0 1 1 * 2030',
    rerun: true,
    work: ({ signal }) => (job.runs.length <= 2 ? once(signal, 'abort') : undefined),
  });
  const [one, two, three] = await job.form(3);
  await job.advance(5 * SECOND);
  for (const other of [two!, three!]) job.swarm.network.cut(one!.key, other.key);
  for (const { client } of [one!, two!]) {
    await job.advance(10 * SECOND);
    expect(await job.swarm.settle(client.run('Reports.send'))).toBe(true);
  }
  job.swarm.network.heal();
  await job.advance(10 * SECOND);
  await job.stop(job.host());
  await job.advance(60 * SECOND);
  const [first, second, ...reruns] = job.runs.map(({ due }) => due);
  expect([...reruns, ...job.missed.map(({ due }) => due)].sort()).toEqual([first, second]);
});

it("doesn't repeat a finished run that has left the history during a partition", async () => {
  const job: JobSwarm = new JobSwarm({ rerun: true, work: () => job.advanceInRun(600) });
  const nodes = await job.form(3);
  await job.until(() => job.runs.length === 5);
  await job.advance(100);
  const host = job.host();
  for (const other of nodes) if (other !== host) job.swarm.network.cut(host.key, other.key);
  await job.advance(25 * SECOND);
  job.swarm.network.heal();
  await job.advance(40 * SECOND);
  expect(job.runs.filter(({ due }) => due === job.runs[4]!.due)).toHaveLength(1);
});

it('starts a manual run whose save spans a pause', async () => {
  const job = new JobSwarm({ expression: '0 0 0 1 1 * 2030' });
  await job.form(3);
  await job.advance(5 * SECOND);
  const host = job.host();
  const run = vi.spyOn(CronWorker.prototype, 'startNow').mockImplementation(function (this: CronWorker) {
    run.mockRestore();
    job.pause(host);
    return this.startNow();
  });
  const started = host.client.run('Reports.send').catch((error: unknown) => error);
  await job.advance(3 * SECOND);
  job.resume(host);
  await job.advance(10 * SECOND);
  expect([await started, job.runs.length]).toEqual([true, 1]);
});

describe('a node that was fenced during a run', () => {
  async function afterPause(firstRun: (tick: SwarmTick) => unknown): Promise<JobSwarm> {
    let runs = 0;
    const job = await duringFirstRun({
      ...SETUPS[2]![1](),
      expression: '*/5 * * * * *',
      rerun: false,
      lateMs: 10 * SECOND,
      work: (tick) => runs++ === 0 && firstRun(tick),
    });
    const host = job.host();
    job.pause(host);
    await job.advance(21 * SECOND);
    job.resume(host);
    await job.advance(60 * SECOND);
    expect(job.host()).toBe(host);
    return job;
  }

  it("doesn't report another node's runs as missed", async () => {
    const { runs, missed } = await afterPause(({ signal }) => once(signal, 'abort'));
    expect(missed.map(({ due }) => due)).toEqual([runs[0]!.due]);
  });

  it('reports the runs that its hung method prevents', async () => {
    const { runs, missed } = await afterPause(never);
    expect(missed.slice(1, 6)).toMatchObject(
      [5, 10, 15, 20, 25].map((seconds) => ({
        due: runs.at(-1)!.due + seconds * SECOND,
        reason: 'an earlier run was still in progress',
      })),
    );
  });
});

it('counts crashes across full cluster restarts', async () => {
  const job = await duringFirstRun(
    { hasStore: true, boot: { store: memoryStore() }, lateMs: 600 * SECOND, work: never },
    1,
  );
  for (let restart = 0; restart < 4; restart++) {
    job.crash(job.nodes[0]!);
    await job.form(1);
    await job.advance(30 * SECOND);
  }
  expect([job.runs.length, job.missed.length]).toEqual([3, 1]);
});

it('counts a run that returns after an abort as finished if rerun is off', async () => {
  const job = await duringFirstRun({ rerun: false, work: ({ signal }) => once(signal, 'abort') });
  await job.stop(job.host());
  await job.advance(5 * SECOND);
  expect([job.runs.length, job.missed]).toEqual([1, []]);
});

describe('timeoutMs', () => {
  const failure = { job: 'Reports.send', reason: 'it timed out after 5000 ms' };

  it('aborts the signal, reports one failure, and skips the rerun', async () => {
    const reasons: unknown[] = [];
    const job = await duringFirstRun({
      timeoutMs: 5 * SECOND,
      work: async ({ signal }) => {
        await once(signal, 'abort');
        reasons.push(signal.reason);
        throw new Error('canceled');
      },
    });
    await job.advance(4_900);
    expect(reasons).toEqual([]);
    await job.advance(70 * SECOND);
    expect(reasons).toMatchObject([{ name: 'TimeoutError' }]);
    expect([job.runs.length, job.failed, job.missed]).toMatchObject([1, [failure], []]);
  });

  it.each(['crash', 'stop'] as const)("doesn't rerun a timed-out run after its node's %s", async (how) => {
    const job = await duringFirstRun({ timeoutMs: 5 * SECOND, work: never });
    await job.advance(6 * SECOND);
    await replaceHost(job, how);
    await job.advance(70 * SECOND);
    expect([job.runs.length, job.failed, job.missed]).toMatchObject([1, [failure], []]);
  });

  it.each([
    ['0 * * * * *', 60 * 60],
    ['0 0 */3 * * *', 3 * 60 * 60],
  ])(
    'defaults to the period of %s, but at least an hour, and then lets the job continue',
    async (expression, seconds) => {
      const job = new JobSwarm({ expression, work: never });
      await job.form(1);
      await job.until(() => job.runs.length === 1, seconds * SECOND);
      await job.advance((seconds - 10) * SECOND);
      expect(job.failed).toEqual([]);
      await job.advance((seconds > 3_600 ? seconds + 30 : 150) * SECOND);
      expect(job.failed[0]).toMatchObject({ reason: `it timed out after ${seconds * SECOND} ms` });
      expect(job.runs.length).toBeGreaterThan(1);
    },
  );

  it('delays the next run until the timed-out method returns', async () => {
    const hung = promiseWithResolvers<void>();
    const job = await duringFirstRun({
      expression: '*/10 * * * * *',
      timeoutMs: 5 * SECOND,
      work: () => hung.promise,
    });
    const { client } = job.nodes[0]!;
    await job.advance(25 * SECOND);
    expect(job.runs).toHaveLength(1);
    expect(await job.swarm.settle(client.list())).toMatchObject([
      { running: true, lastRun: { error: failure.reason } },
    ]);
    expect(await job.swarm.settle(client.show())).toMatchObject([{ isHung: true }]);
    hung.resolve();
    await job.advance(30 * SECOND);
    expect([job.runs.length, job.failed.length]).toEqual([4, 1]);
  });
});
