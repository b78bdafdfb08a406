import { expect, it, onTestFinished } from 'vitest';
import type { LoadReport, Release, Statement } from '../apps/migrations.app.js';
import { combinations } from '../../support/combinations.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { databaseKinds, startDatabase } from '../support/databases.js';
import { PATIENCE_MS, PATIENT_ENV } from '../support/patience.js';

/** Enough calls to reach every account. */
const CALLS_PER_PHASE = 24;
const PATIENTLY = { timeout: PATIENCE_MS };

const SETUPS = ['replicas', ...databaseKinds.filter((kind) => kind === 'postgres')] as const;

it.each(combinations(SETUPS, 'postgres'))(
  'keeps exact totals through a canary, a deploy, a rollback, and crashes, with %s',
  async (setup) => {
    const database = setup === 'replicas' ? {} : { DATABASE: await startDatabase(setup) };
    const swarm = new AppSwarm({ app: 'migrations.app', env: { ...PATIENT_ENV, ...database } });
    onTestFinished(() => swarm.end());
    const start = (RELEASE: Release) => swarm.add({ RELEASE });
    const [client, old, otherOld] = await Promise.all([
      swarm.add({ RELEASE: 'old', HOSTING: 'false' }),
      start('old'),
      start('old'),
    ]);

    /** Waits until every account has had a call and can survive the next crash. */
    async function rest(): Promise<void> {
      await expect.poll(() => swarm.all('nodes'), PATIENTLY).toEqual(swarm.apps.map(() => swarm.apps.length));
      const count = await client.ask<number>('acknowledged');
      await expect.poll(() => client.ask('acknowledged'), PATIENTLY).toBeGreaterThan(count + CALLS_PER_PHASE);
      // Beside the client, the last host has nowhere to put replicas.
      if (swarm.apps.length === 2) return;
      await expect.poll(() => swarm.all('lacking'), PATIENTLY).toEqual(swarm.apps.map(() => 0));
    }
    const add = async (...releases: Release[]) => {
      const apps = await Promise.all(releases.map(start));
      await rest();
      return apps;
    };
    const crash = (app: AppProcess | undefined) => swarm.kill(app!).then(rest);
    const stop = (app: AppProcess | undefined) => swarm.terminate(app!).then(rest);

    await swarm.all('ready', 3);
    await client.ask('startLoad');
    await rest();
    // A canary crashes beside nodes that can't read its states.
    const [canary, otherCanary] = await add('new', 'new');
    await crash(canary);
    // The deploy continues, and an old node crashes.
    await crash(otherOld);
    // It's rolled back to a release that can convert the states down. One of its nodes crashes.
    const [prepared, otherPrepared] = await add('prepared', 'prepared');
    await stop(otherCanary);
    await crash(otherPrepared);
    // The second deploy finishes, and a new node crashes.
    const [last] = await add('new', 'new');
    await stop(old);
    await stop(prepared);
    await crash(last);

    const { deposits, failures } = await client.ask<LoadReport>('stopLoad');
    expect(failures).toEqual([]);
    const expected = Object.entries(deposits).map(([name, count]): [string, Statement] => {
      const each = 7 * count;
      return [
        name,
        { cents: 3 * each, bookings: 3 * count, byKind: { call: each, reminder: each, task: each } },
      ];
    });
    await expect.poll(() => client.ask('statements'), PATIENTLY).toEqual(Object.fromEntries(expected));
  },
);
