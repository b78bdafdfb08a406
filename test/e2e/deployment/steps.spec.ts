// Replaces every node of a cluster whose tasks run steps of 2 to 6 seconds back to back.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as passed } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { AppSwarm } from '../support/app-swarm.js';
import { databaseKinds, startDatabase } from '../support/databases.js';
import { PATIENCE_MS, PATIENT } from '../support/patience.js';

const HOSTS = 3;
const NAMES = Array.from({ length: 30 }, (_, index) => `stepper-${index}`);
const CALL_INTERVAL_MS = 100;

type Reading = { readonly steps: number; readonly isRunning: boolean };

async function deployUnderSteps(setup: 'replicas' | 'a quorum' | 'PostgreSQL'): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'steps-'));
  const RUNS = join(folder, 'runs');
  const env = {
    RUNS,
    OPTIONS: JSON.stringify(PATIENT),
    ...(setup === 'a quorum' && { QUORUM: '2' }),
    ...(setup === 'PostgreSQL' && { DATABASE: await startDatabase('postgres') }),
  };
  const swarm = new AppSwarm({ app: 'steps.app', env });
  onTestFinished(() => swarm.end().then(() => rmSync(folder, { recursive: true })));
  const [client, ...hosts] = await Promise.all([
    swarm.add({ HOSTING: 'false' }),
    ...Array.from({ length: HOSTS }, () => swarm.add()),
  ]);
  const callAll = <T>(pattern: string, data?: unknown) => client.ask<T[]>('callAll', NAMES, pattern, data);
  await swarm.all('ready', HOSTS + 1);
  await callAll('begin');

  const deployed = new AbortController();
  const keepCalling = async (): Promise<void> => {
    for (; !deployed.signal.aborted; await passed(CALL_INTERVAL_MS)) await callAll('want', true);
  };
  const deploy = async (): Promise<void> => {
    for (const old of hosts) {
      await swarm.add();
      await swarm.all('ready', HOSTS + 2);
      await swarm.terminate(old);
    }
  };
  await Promise.all([keepCalling(), deploy().finally(() => deployed.abort())]);

  await callAll('want', false);
  const isRunning = async () => (await callAll<Reading>('read')).some((one) => one.isRunning);
  await expect.poll(isRunning, { timeout: PATIENCE_MS, interval: 500 }).toBe(false);
  const keys = readFileSync(RUNS, 'utf8').trim().split('\n');
  const updates = (await callAll<Reading>('read')).reduce((sum, { steps }) => sum + steps, 0);
  expect({ attempts: keys.length, updates }, setup).toEqual({
    attempts: new Set(keys).size,
    updates: new Set(keys).size,
  });
  expect(hosts.map(({ output }) => output).join(), setup).toContain('The shutdown waits');
}

it.skipIf(!databaseKinds.includes('postgres'))(
  'repeats no step, and fails no call, in a rolling deploy',
  async () => {
    // The clusters mostly wait, so they run at the same time.
    const results = await Promise.allSettled(
      (['replicas', 'a quorum', 'PostgreSQL'] as const).map(deployUnderSteps),
    );
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  },
);
