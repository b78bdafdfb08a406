import { expect, it } from 'vitest';
import { LiveSwarmView } from '../../../../lib/dashboard/swarm-view.js';
import { staticQuorumRing } from '../../../../lib/kernel/distribution/index.js';
import { JobSwarm } from './support/job-swarm.js';

const SECOND = 1_000;
const TYPE = '@SwarmSingleton Feed.consume';

/**
 * Creates a cluster with a singleton that records when it's called and aborted, and returns `endsAfterMs`
 * after an abort.
 */
function feed(endsAfterMs = 0) {
  const calls: Array<{ readonly at: number; abortedAt?: number }> = [];
  const job: JobSwarm = new JobSwarm({
    consume: async (signal) => {
      const call: { readonly at: number; abortedAt?: number } = { at: job.swarm.scheduler.now };
      calls.push(call);
      await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
      call.abortedAt = job.swarm.scheduler.now;
      await job.advanceInRun(endsAfterMs);
    },
  });
  return { job, calls };
}

it('runs a singleton on one node and fails it over after a crash', async () => {
  const { job, calls } = feed();
  await job.form(3);
  await job.advance(5 * SECOND);
  expect(calls).toHaveLength(1);
  const host = job.host(TYPE);
  job.crash(host);
  await job.advance(5 * SECOND);
  expect(calls).toHaveLength(2);
  const [shown] = await job.swarm.settle(job.nodes[0]!.client.showSingletons());
  expect(shown).toMatchObject({ name: 'Feed.consume', node: job.host(TYPE).kernel.self.id });
  expect(shown!.since).toBeGreaterThan(0);
});

it('restarts a singleton whose lease returns before its aborted method does', async () => {
  const { job, calls } = feed(2 * SECOND);
  job.options = { ...job.options, boot: { kernel: { strategy: staticQuorumRing({ size: 2 }) } } };
  await job.form(2);
  await job.until(() => calls.length === 1);
  const peer = job.nodes.find((node) => node !== job.host(TYPE))!;
  job.pause(peer);
  await job.until(() => calls[0]!.abortedAt !== undefined);
  job.resume(peer);
  await job.advance(3 * SECOND);
  expect(calls).toHaveLength(2);
  expect(calls[1]!.at).toBeGreaterThanOrEqual(calls[0]!.abortedAt! + 2 * SECOND);
});

it('moves a singleton off a node whose clock has jumped, once its method has returned', async () => {
  const { job, calls } = feed(SECOND);
  const clocks = [0, 0, 0].map((wallAheadMs) => ({ wallAheadMs }));
  const nodes = await job.form(3, clocks);
  await job.advance(5 * SECOND);
  const host = job.host(TYPE);
  clocks[nodes.indexOf(host)]!.wallAheadMs = 3_600 * SECOND;
  await job.advance(10 * SECOND);
  expect(job.host(TYPE)).not.toBe(host);
  expect(calls).toHaveLength(2);
  expect(calls[1]!.at).toBeGreaterThanOrEqual(calls[0]!.abortedAt! + SECOND);
});

it("doesn't move a singleton when nodes join", async () => {
  const { job, calls } = feed();
  const [first] = await job.form(1);
  await job.advance(SECOND);
  for (let port = 7_001; port < 7_006; port++) job.boot({}, port);
  await job.advance(30 * SECOND);
  expect(first!.kernel.ownerOf(TYPE, TYPE)).not.toBe(first!.kernel.self.id);
  expect([job.host(TYPE), calls]).toEqual([first, [{ at: calls[0]!.at }]]);
  await job.swarm.settle(first!.kernel.settled({}));
});

it.each([
  ['once the method has returned', 2_000, 2_000],
  ['after handoff.timeoutMs at the latest', 60_000, 5_000],
])('moves a singleton off a leaving node %s', async (_, endsAfterMs, withinMs) => {
  const { job, calls } = feed(endsAfterMs);
  await job.form(2);
  await job.advance(SECOND);
  const host = job.host(TYPE);
  const left = host.kernel.stop();
  await job.until(() => calls.length === 2);
  const waitedMs = calls[1]!.at - calls[0]!.abortedAt!;
  expect(waitedMs).toBeGreaterThan(withinMs * 0.8);
  expect(waitedMs).toBeLessThanOrEqual(withinMs + 100);
  await job.swarm.settle(left);
  expect(calls).toHaveLength(2);
});

it('keeps a singleton active after its method returns', async () => {
  const signals: AbortSignal[] = [];
  const job = new JobSwarm({ consume: (signal) => void signals.push(signal) });
  await job.form(2);
  await job.advance(200 * SECOND);
  expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
  const left = job.host(TYPE).kernel.stop();
  await job.until(() => signals.length === 2);
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, false]);
  await job.swarm.settle(left);
});

it('retries a singleton that throws, with exponential backoff', async () => {
  const calls: number[] = [];
  const job: JobSwarm = new JobSwarm({
    consume: () => {
      calls.push(job.swarm.scheduler.now);
      throw new Error('the feed is away');
    },
  });
  await job.form(2);
  await job.advance(300 * SECOND);
  const pauses = calls.slice(1).map((at, index) => Math.round((at - calls[index]!) / SECOND));
  expect(pauses.slice(0, 8)).toEqual([1, 2, 4, 8, 16, 32, 60, 60]);
});

it("aborts a failed attempt's signal and reports the failure", async () => {
  const signals: AbortSignal[] = [];
  const job = new JobSwarm({
    consume: (signal) => {
      if (signals.push(signal) < 3) throw new Error('the broker is down');
    },
  });
  const [node] = await job.form(1);
  await job.until(() => job.failed.length === 2);
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true]);
  expect(await job.swarm.settle(node!.client.list())).toMatchObject([
    { kind: 'singleton', running: false, nextAt: undefined, lastRun: { error: 'the broker is down' } },
  ]);
  await job.advance(100 * SECOND);
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, false]);
  expect(await job.swarm.settle(node!.client.list())).toMatchObject([
    { name: 'Feed.consume', node: node!.kernel.self.id, running: true, lastRun: { error: undefined } },
  ]);
  const failure = { job: 'Feed.consume', reason: 'the broker is down' };
  expect(job.failed).toMatchObject([failure, failure]);
});

it('reports no failure if the method throws because its node is leaving', async () => {
  const job = new JobSwarm({
    consume: (signal) =>
      new Promise((_, reject) => signal.addEventListener('abort', () => reject(new Error('closed')))),
  });
  await job.form(2);
  await job.advance(SECOND);
  await job.stop(job.host(TYPE));
  expect(job.failed).toEqual([]);
});

it("doesn't run a singleton on a node where it's disabled", async () => {
  const { job, calls } = feed();
  job.options = { ...job.options, isDisabled: true };
  const [node] = await job.form(1);
  await job.advance(5 * SECOND);
  expect(calls).toEqual([]);
  expect(await job.swarm.settle(node!.client.list())).toMatchObject([{ node: undefined, running: false }]);
});

it('reports no lost state when the last node stops its singleton', async () => {
  const { job, calls } = feed();
  await job.form(1);
  await job.until(() => calls.length === 1);
  const { logger } = job.swarm.nodes[0]!;
  await job.stop(job.nodes[0]!);
  expect(logger.lines.filter((line) => line.includes('Drained'))).toEqual([
    expect.stringMatching(/1 stopped here$/),
  ]);
});

it('has a finding while it waits for a retry, and none once it runs', async () => {
  let isBroken = true;
  const job = new JobSwarm({
    consume: async () => {
      if (isBroken) throw new Error('the broker is down');
    },
  });
  const { kernel, client } = (await job.form(1))[0]!;
  const view = new LiveSwarmView({ kernel }, { jobs: () => client });
  const findings = async () =>
    (await job.swarm.settle(view.overview())).findings.filter(({ title }) => title.includes('singleton'));
  await job.advance(5 * SECOND);
  expect(await job.swarm.settle(client.showSingletons())).toMatchObject([{ error: 'the broker is down' }]);
  expect(await findings()).toMatchObject([
    {
      level: 'act',
      title: "The singleton Feed.consume failed and isn't running",
      text: ['On ', { node: kernel.self.id }, ': The broker is down.'],
    },
  ]);
  isBroken = false;
  await job.advance(10 * SECOND);
  expect(await findings()).toEqual([]);
});
