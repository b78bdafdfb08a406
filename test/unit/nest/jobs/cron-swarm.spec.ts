import { describe, expect, it, vi } from 'vitest';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import { seededRandom } from '../../../../lib/common/runtime/virtual-runtime.js';
import type { StoreBackend } from '../../../../lib/stores/backend/store-backend.js';
import { memoryStore } from '../../../../lib/stores/memory-store.js';
import type { JobView } from '../../../../lib/dashboard/swarm-view.interface.js';
import type { ShownJob } from '../../../../lib/nest/jobs/job-client.js';
import { JobSwarm } from './support/job-swarm.js';

const SECOND = 1_000;
const TYPE = '@SwarmCron Reports.send';

/** Returns the runs' due times, in seconds since the first run. */
function secondsOf(runs: ReadonlyArray<{ readonly due: number }>): number[] {
  return runs.map(({ due }) => (due - runs[0]!.due) / SECOND);
}

/** Compiles only if the first type is assignable to the second. */
function is<_A extends B, B>(): void {}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, second) => second);

describe('a job that is due every second', () => {
  it('runs once per due time despite node crashes and clock skew', async () => {
    const job = new JobSwarm();
    const [, ahead] = await job.form(3, [{}, { wallAheadMs: SECOND }]);
    const random = seededRandom(7);
    for (let kill = 0; kill < 10; kill++) {
      await job.advance(10 * SECOND + SECOND * random());
      const victim = kill % 2 === 0 ? job.host() : job.nodes[Math.floor(random() * 3)]!;
      job.crash(victim);
      await job.advance(200 + 2_000 * random());
      job.boot(victim.key === ahead!.key ? { wallAheadMs: SECOND } : {}, Number(victim.key.split(':')[1]));
    }
    await job.advance(5 * SECOND);
    expect(job.runs.length).toBeGreaterThan(110);
    expect(secondsOf(job.runs)).toEqual(upTo(job.runs.length));
    expect(new Set(job.runs.map(({ node }) => node)).size).toBeGreaterThan(1);
    expect(job.missed).toEqual([]);
  });

  it('fails over when its node hangs, and repeats no run when that node recovers', async () => {
    const job = new JobSwarm();
    await job.form(3);
    await job.advance(3 * SECOND);
    const host = job.host();
    job.pause(host);
    await job.advance(12 * SECOND);
    const others = job.runs.filter(({ node }) => node !== host.key);
    // The first few runs start late, back to back.
    expect(others.length).toBeGreaterThan(10);
    job.resume(host);
    await job.advance(5 * SECOND);
    expect(secondsOf(job.runs)).toEqual(upTo(job.runs.length));
    const [shown] = await job.swarm.settle(host.client.show());
    expect(new Set(shown!.runs.map(({ node }) => node)).size).toBe(2);
  });

  it('skips due times during a run and emits run-missed for each', async () => {
    const job: JobSwarm = new JobSwarm({ work: () => job.advanceInRun(2_500) });
    await job.form(1);
    await job.advance(10 * SECOND);
    expect(secondsOf(job.runs).slice(0, 3)).toEqual([0, 3, 6]);
    expect(secondsOf([job.runs[0]!, ...job.missed]).slice(1, 5)).toEqual([1, 2, 4, 5]);
    expect(job.missed[0]!.reason).toMatch(/was still in progress$/);
  });

  it('keeps running after a run throws, and reports the error', async () => {
    const job: JobSwarm = new JobSwarm({
      work: () => {
        throw new Error('no mail server');
      },
    });
    const [node] = await job.form(1);
    await job.advance(20 * SECOND);
    expect(job.runs.length).toBeGreaterThan(15);
    const [shown] = await job.swarm.settle(node!.client.show());
    is<ShownJob, JobView>();
    expect(shown).toMatchObject({ name: 'Reports.send', expression: '* * * * * *', timeZone: 'UTC' });
    expect(shown!.next! - node!.runtime.wallClock()).toBeLessThanOrEqual(SECOND);
    expect(shown!.runs).toHaveLength(14);
    expect(shown!.runs.at(-1)).toMatchObject({
      node: node!.kernel.self.id,
      tookMs: 0,
      error: 'no mail server',
    });
    expect(job.failed).toHaveLength(job.runs.length);
    expect(job.failed[0]).toMatchObject({ job: 'Reports.send', reason: 'no mail server' });
  });

  it("doesn't run if it's disabled", async () => {
    const job: JobSwarm = new JobSwarm({ isDisabled: true });
    const [node] = await job.form(2);
    await job.advance(5 * SECOND);
    expect(job.runs).toEqual([]);
    expect(await job.swarm.settle(node!.client.show())).toMatchObject([{ next: null, runs: [] }]);
  });
});

describe('a run in progress', () => {
  it("delays the job's move to a joining node until it finishes", async () => {
    const signals: AbortSignal[] = [];
    const job: JobSwarm = new JobSwarm({
      expression: '*/30 * * * * *',
      work: ({ signal }) => {
        signals.push(signal);
        return job.advanceInRun(20 * SECOND);
      },
    });
    const [first] = await job.form(1);
    await job.until(() => job.runs.length === 1);
    // One of these nodes becomes the job's owner.
    for (let port = 7_001; port < 7_006; port++) job.boot({}, port);
    await job.advance(15 * SECOND);
    expect(first!.kernel.ownerOf(TYPE, TYPE)).not.toBe(first!.kernel.self.id);
    expect([job.host(), signals[0]!.aborted, job.runs.length]).toEqual([first, false, 1]);
    await job.advance(10 * SECOND);
    expect(job.host().kernel.self.id).toBe(first!.kernel.ownerOf(TYPE, TYPE));
    await job.advance(60 * SECOND);
    expect(secondsOf(job.runs)).toEqual([0, 30, 60]);
    expect(job.missed).toEqual([]);
  });

  it('is aborted when its node leaves, and finishes before the next run starts elsewhere', async () => {
    const ended: number[] = [];
    const job: JobSwarm = new JobSwarm({
      work: async ({ signal }) => {
        await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
        await job.advanceInRun(12 * SECOND);
        ended.push(job.swarm.scheduler.now);
      },
    });
    await job.form(2);
    await job.until(() => job.runs.length === 1);
    const host = job.host();
    const left = host.kernel.stop();
    await job.until(() => job.runs.length === 2);
    expect(job.runs[1]!.node).not.toBe(host.key);
    expect(job.runs[1]!.beganAt).toBeGreaterThanOrEqual(ended[0]!);
    expect(job.runs[1]!.beganAt - ended[0]!).toBeLessThan(SECOND);
    await job.swarm.settle(left);
  });

  it.each([
    [false, 'is reported as missed', [0, 30], 1],
    [true, 'is rerun', [0, 0, 30], 0],
  ])('with rerun: %s, %s if its node crashes', async (rerun, _, seconds, events) => {
    const job: JobSwarm = new JobSwarm({
      ...{ expression: '*/30 * * * * *', rerun },
      work: () => (job.runs.length === 1 ? job.advanceInRun(20 * SECOND) : undefined),
    });
    await job.form(3);
    await job.until(() => job.runs.length === 1);
    await job.advance(SECOND);
    const host = job.host();
    job.crash(host);
    await job.advance(35 * SECOND);
    expect(secondsOf(job.runs)).toEqual(seconds);
    expect(job.missed).toHaveLength(events);
    const [shown] = await job.swarm.settle(job.nodes[0]!.client.show());
    expect(shown!.runs[0]!.error).toMatch(/^its outcome is unknown, .* stopped during the run$/);
  });

  it('is aborted when its node loses the lease', async () => {
    const signals: AbortSignal[] = [];
    const job: JobSwarm = new JobSwarm({
      boot: { kernel: { strategy: staticQuorumRing({ size: 2 }) } },
      work: ({ signal }) => {
        signals.push(signal);
        return job.advanceInRun(60 * SECOND);
      },
    });
    await job.form(3);
    await job.until(() => job.runs.length === 1);
    const host = job.host();
    for (const other of job.nodes) if (other !== host) job.swarm.network.cut(host.key, other.key);
    await job.advance(2 * SECOND);
    expect(signals[0]!.aborted).toBe(false);
    await job.until(() => signals[0]!.aborted, 3 * SECOND);
    // The next run starts elsewhere only after the abort.
    expect(job.runs).toHaveLength(1);
    await job.until(() => job.runs.length === 2);
    expect(job.runs[1]!.node).not.toBe(host.key);
  });
});

it('catches up on the due times that pass while a run waits for the store', async () => {
  const store = memoryStore() as StoreBackend;
  const job = new JobSwarm({ hasStore: true, boot: { store } });
  await job.form(1);
  await job.advance(2.5 * SECOND);
  const save = store.save.bind(store);
  vi.spyOn(store, 'save').mockImplementationOnce(async (...args) => {
    await job.advanceInRun(3.5 * SECOND);
    return save(...args);
  });
  await job.advance(6 * SECOND);
  expect([secondsOf(job.runs), job.missed]).toEqual([upTo(8), []]);
});

it('lets a run on the last node finish during shutdown, and saves its outcome', async () => {
  const store = memoryStore();
  const job: JobSwarm = new JobSwarm({
    ...{ expression: '0 * * * * *', hasStore: true, boot: { store } },
    work: ({ signal }) =>
      new Promise((resolve) =>
        signal.addEventListener('abort', () => resolve(job.advanceInRun(12 * SECOND)), { once: true }),
      ),
  });
  const [last] = await job.form(1);
  await job.until(() => job.runs.length === 1, 70 * SECOND);
  await job.swarm.settle(last!.kernel.stop());
  job.nodes.pop();
  const [next] = await job.form(1);
  const [shown] = await job.swarm.settle(next!.client.show());
  expect(shown!.runs).toHaveLength(1);
  expect(shown!.runs[0]!.tookMs).toBeGreaterThanOrEqual(12 * SECOND);
  expect(job.missed).toEqual([]);
});

it('keeps running a job after a node whose clock was a day ahead is replaced', async () => {
  const job = new JobSwarm();
  const [wrong] = await job.form(1, [{ wallAheadMs: 86_400 * SECOND }]);
  await job.advance(3 * SECOND);
  job.boot({}, 7_001);
  job.boot({}, 7_002);
  await job.advance(3 * SECOND);
  job.crash(wrong!);
  await job.advance(10 * SECOND);
  expect(
    job.runs.filter(({ due, beganAt }) => due < 1_577_836_800_000 + beganAt + SECOND).length,
  ).toBeGreaterThan(7);
});

it.each([3_600 * SECOND, -3_600 * SECOND])('keeps its schedule through a short jump of %i ms', async (ms) => {
  const job = new JobSwarm();
  const clocks = { wallAheadMs: 0 };
  await job.form(1, [clocks]);
  await job.advance(5 * SECOND);
  clocks.wallAheadMs = ms;
  await job.advance(3 * SECOND);
  clocks.wallAheadMs = 0;
  await job.advance(5 * SECOND);
  expect(job.runs.length).toBeGreaterThan(10);
  expect([secondsOf(job.runs), job.missed]).toEqual([upTo(job.runs.length), []]);
});

describe('after a full cluster restart', () => {
  const restart = async (job: JobSwarm): Promise<void> => {
    await job.form(2);
    await job.advance(5 * SECOND);
    for (const node of [...job.nodes]) job.crash(node);
    await job.advance(20 * SECOND + 500);
    await job.form(2);
    await job.advance(5 * SECOND);
  };

  it('runs only the latest missed due time if there is a store', async () => {
    const job: JobSwarm = new JobSwarm({ hasStore: true, boot: { store: memoryStore() } });
    await restart(job);
    const gaps = job.runs.slice(1).map(({ due }, index) => due - job.runs[index]!.due);
    expect(gaps.filter((gap) => gap !== SECOND)).toHaveLength(1);
    const first = job.runs[gaps.findIndex((gap) => gap !== SECOND) + 1]!;
    expect(first.beganAt + 1_577_836_800_000 - first.due).toBeGreaterThanOrEqual(500);
    expect(job.missed.length).toBeGreaterThan(10);
    expect(new Set(job.missed.map(({ reason }) => reason))).toEqual(new Set(['no node was up']));
  });

  it('runs no missed due times if there is no store', async () => {
    const job = new JobSwarm();
    await restart(job);
    expect(job.missed).toEqual([]);
    for (const { due, beganAt } of job.runs) expect(beganAt + 1_577_836_800_000 - due).toBeLessThan(100);
  });
});

it.each([
  ['runs the job on both sides of a partition without a store', false],
  ['runs each due time once during a partition if both sides reach the store', true],
])('%s', async (_, hasStore) => {
  const job = new JobSwarm({ hasStore, boot: { store: hasStore ? memoryStore() : undefined } });
  const [one, two, three] = await job.form(3);
  await job.advance(5 * SECOND);
  for (const other of [two!, three!]) job.swarm.network.cut(one!.key, other.key);
  await job.advance(30 * SECOND);
  job.swarm.network.heal();
  await job.advance(10 * SECOND);
  const dueTimes = new Set(job.runs.map(({ due }) => due));
  expect(dueTimes.size).toBeGreaterThan(40);
  expect(secondsOf([...dueTimes].sort().map((due) => ({ due })))).toEqual(upTo(dueTimes.size));
  if (hasStore) expect(job.runs).toHaveLength(dueTimes.size);
  else expect(job.runs.length).toBeGreaterThan(dueTimes.size + 20);
});

it('catches up on due times after a crash with a quorum and no store', async () => {
  const job: JobSwarm = new JobSwarm({ boot: { kernel: { strategy: staticQuorumRing({ size: 2 }) } } });
  await job.form(3);
  await job.advance(10 * SECOND + 500);
  job.crash(job.host());
  await job.advance(15 * SECOND);
  expect(secondsOf(job.runs)).toEqual(upTo(job.runs.length));
  expect(job.runs.length).toBeGreaterThan(20);
});

it("shows a job's worker in explain() but hides it from the registry", async () => {
  const job = new JobSwarm();
  const [{ kernel } = {}] = await job.form(2);
  const changes: unknown[] = [];
  kernel!.onRegistryChange((change) => changes.push(change));
  await job.advance(2 * SECOND);
  job.crash(job.nodes[1]!);
  await job.advance(2 * SECOND);
  expect(kernel!.explain(TYPE)).toMatchObject({ status: 'running', type: TYPE });
  expect([kernel!.count(), [...kernel!.rows({})], kernel!.lookup(TYPE)]).toEqual([0, [], undefined]);
  expect([changes, kernel!.self.types, kernel!.inspect().nodes[0]!.types]).toEqual([[], [], []]);
});
