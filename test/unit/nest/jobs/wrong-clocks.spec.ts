import { expect, it } from 'vitest';
import { JobSwarm } from './support/job-swarm.js';

const SECOND = 1_000;
const HOUR = 3_600 * SECOND;

it('starts no future run if a long run keeps the job on a node whose clock has jumped ahead', async () => {
  const job: JobSwarm = new JobSwarm({
    expression: '*/10 * * * * *',
    work: () => job.advanceInRun(job.runs.length === 2 ? 18 * SECOND : 0),
  });
  const clocks = [0, 0, 0].map((wallAheadMs) => ({ wallAheadMs }));
  const nodes = await job.form(3, clocks);
  await job.until(() => job.runs.length === 1);
  await job.advance(9.5 * SECOND);
  clocks[nodes.indexOf(job.host())]!.wallAheadMs = HOUR;
  await job.advance(55 * SECOND);
  const secondsOf = ({ due }: { due: number }) => (due - job.runs[0]!.due) / SECOND;
  expect(job.runs.map(secondsOf)).toEqual([0, 10, 30, 40, 50, 60]);
  expect(job.missed.map(secondsOf)).toEqual([20]);
});

it('skips no due time because of a manual run during a short jump of the clock', async () => {
  const job = new JobSwarm({ expression: '*/10 * * * * *' });
  const clocks = { wallAheadMs: 0 };
  const [node] = await job.form(1, [clocks]);
  await job.until(() => job.runs.length === 1);
  await job.advance(SECOND);
  clocks.wallAheadMs = 120 * SECOND;
  await job.swarm.settle(node!.client.run('Reports.send'));
  await job.advance(SECOND);
  clocks.wallAheadMs = 0;
  await job.advance(30 * SECOND);
  expect([job.runs.length, job.missed]).toEqual([5, []]);
});
