import { expect, it, onTestFinished } from 'vitest';
import { AppError, type AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { startDatabase } from '../support/databases.js';
import { PATIENCE_MS, PATIENT_ENV } from '../support/patience.js';

/** Together, these workers need more than the whole heap. */
const NAMES = Array.from({ length: 70 }, (_, index) => `document-${index}`);

async function boot(): Promise<AppProcess> {
  const env = { ...PATIENT_ENV, DATABASE: await startDatabase('sqlite') };
  const swarm = await AppSwarm.boot(1, { app: 'memory.app', execArgv: ['--max-old-space-size=128'], env });
  onTestFinished(() => swarm.end());
  return swarm.apps[0]!;
}

it('runs more workers than fit into the heap if they can sleep', async () => {
  const app = await boot();
  for (const name of NAMES) await app.ask('edit', name, 'SleepyDocument');
  expect(await app.ask('edit', NAMES[0], 'SleepyDocument')).toBe(2);
  expect(await app.ask('metrics')).toMatch(/^nestjs_swarm_early_sleeps_total [1-9]/m);
});

it("rejects workers that don't fit, until memory is free again", async () => {
  const app = await boot();
  const results: unknown[] = [];
  for (const name of NAMES)
    results.push(await app.ask('edit', name, 'Document').catch((error: unknown) => error));
  expect(results.slice(0, 30)).toEqual(Array.from({ length: 30 }, () => 1));
  expect(results.at(-1)).toBeInstanceOf(AppError);
  expect(String(results.at(-1))).toMatch(
    /WorkerStartError: .* out of memory \(\d+% of the usable heap of 1[12]\d MiB/,
  );
  expect(await app.ask('metrics')).toMatch(/refused_calls_total\{type="Document",reason="memory"\} [1-9]/);

  for (const name of NAMES.slice(0, 20)) await app.ask('unregister', name);
  await expect.poll(() => app.ask('edit', 'new', 'Document'), { timeout: PATIENCE_MS }).toBe(1);
});

it("doesn't take garbage for pressure", async () => {
  const app = await boot();
  for (const name of NAMES.slice(0, 20)) {
    await app.ask('edit', name, 'SleepyDocument');
    await app.ask('churn', 12);
  }
  expect(await app.ask('metrics')).toMatch(/^nestjs_swarm_early_sleeps_total 0$/m);
  expect(app.output).not.toContain('Memory pressure');
});
