// Takes one sample of the benchmarks that report losses or sizes. Those don't depend on the machine's speed.
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { skipReason } from '../../network/support/skip-reason.js';
import { RUNS_ALL_COMBINATIONS } from '../../support/combinations.js';
import { collectionsCase } from '../../tools/bench/cases/collections.case.js';
import { copyMemory } from '../../tools/bench/cases/copy-memory.js';
import { draining } from '../../tools/bench/cases/drain.case.js';
import { healing } from '../../tools/bench/cases/heal.case.js';
import { joining } from '../../tools/bench/cases/join.case.js';
import { holding } from '../../tools/bench/cases/memory.case.js';
import type { Plan } from '../../tools/bench/harness/bench-case.interface.js';
import { databaseKinds } from '../support/databases.js';
import { PATIENT } from '../support/patience.js';

beforeEach(() => {
  vi.stubEnv('OPTIONS', JSON.stringify({ ...PATIENT, drain: { timeoutMs: 110_000 } }));
  return () => vi.unstubAllEnvs();
});

/** Returns the value of each row, by its title. */
async function sampleOf(plan: Plan): Promise<Record<string, number | undefined>> {
  const values = await plan.sample();
  return Object.fromEntries(plan.rows.map(({ title }, index) => [title, values[index]]));
}

// On every push, `deployment/handoff.spec.ts` and `test/network` check the same with other workers.
describe.runIf(RUNS_ALL_COMBINATIONS)('losses', () => {
  it('fails and loses no call while a node joins 10,000 replicated workers', async () => {
    expect(await sampleOf(joining([], 1_000))).toMatchObject({
      'calls that failed': 0,
      'acknowledged additions that were lost': 0,
    });
  });

  it('loses no state when a node with 10,000 replicated workers drains', async () => {
    expect(await sampleOf(draining([]))).toMatchObject({ 'workers that lost their state': 0 });
  });

  it.skipIf(skipReason !== undefined)(
    'merges both sides of 2,000 workers when a partition heals',
    async () => {
      expect(await sampleOf(healing([]))).toMatchObject({ 'names without the additions of both sides': 0 });
    },
  );
});

describe.runIf(RUNS_ALL_COMBINATIONS)('sizes', () => {
  it('keeps the heap per name small', async () => {
    const bytes = await sampleOf(holding([]));
    expect(bytes['registry, node without the workers: heap']).toBeLessThanOrEqual(400);
    expect(bytes['registry and worker, node that runs them: heap']).toBeLessThanOrEqual(1_000);
  });

  it("keeps a replica's overhead small", async () => {
    expect((await sampleOf(copyMemory([])))['memory of a copy beyond its bytes']).toBeLessThanOrEqual(250);
  });

  it.runIf(databaseKinds.includes('postgres'))(
    "writes little to PostgreSQL's log for one entry",
    async () => {
      const title = 'PostgreSQL WAL to change one entry in 1 MB';
      const samples: number[] = [];
      await collectionsCase.run({
        execArgv: [],
        async measure(plans) {
          const plan = plans.find(({ rows }) => rows[0]?.title === title);
          // The first change of a page after a checkpoint logs the whole page.
          await plan?.sample();
          if (plan) while (samples.length < 5) samples.push((await sampleOf(plan))[title]!);
        },
      });
      // The log is the whole server's, so a sample can include its background work, such as autovacuum.
      expect(samples.toSorted((a, b) => a - b)[2], String(samples)).toBeLessThanOrEqual(1_000);
    },
  );
});
