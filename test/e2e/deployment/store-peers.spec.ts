// Real processes that find each other through their store alone.
import { Redis } from 'ioredis';
import { Client, Pool } from 'pg';
import { expect, it, onTestFinished, vi } from 'vitest';
import { AppSwarm } from '../support/app-swarm.js';
import { combinations } from '../../support/combinations.js';
import { currentDatabaseKinds, databaseKinds, startDatabase, startServer } from '../support/databases.js';
import { PATIENCE_MS, PATIENT } from '../support/patience.js';

const OPTIONS = JSON.stringify({ ...PATIENT, suspectAfterMs: 6_000, heartbeatMs: 500 });

function swarmOf(env: { DATABASE: string; STORE_PEERS?: string }): AppSwarm {
  const swarm = new AppSwarm({ app: 'sensors.app', env: { ...env, OPTIONS } });
  onTestFinished(() => swarm.end());
  return swarm;
}

it.each(combinations(currentDatabaseKinds, 'postgres'))(
  'forms one cluster with %s, also after all nodes have crashed',
  async (kind) => {
    const swarm = swarmOf({ DATABASE: await startDatabase(kind), STORE_PEERS: 'true' });
    for (const round of ['first start', 'after the crash']) {
      await Promise.all([swarm.add(), swarm.add(), swarm.add()]);
      await swarm.all('ready', 3);
      const outputs = swarm.apps.map(({ output }) => output).join('\n');
      expect(outputs, round).not.toMatch(/standing by|was declared down/);
      expect((await swarm.all<number>('visit', round)).toSorted()).toEqual([1, 2, 3]);
      await Promise.all([...swarm.apps].map((app) => swarm.kill(app)));
    }
  },
);

it.runIf(databaseKinds.includes('postgres'))(
  'keeps renewing the roster after its row was locked',
  async () => {
    const { port } = await startServer('postgres');
    const node = await swarmOf({ DATABASE: `postgres:${port}`, STORE_PEERS: 'true' }).add();
    const operator = new Client({ host: '127.0.0.1', port, user: 'postgres' });
    await operator.connect();
    const revision = async (lock = ''): Promise<number> =>
      Number(
        (await operator.query(`select revision from swarm.workers where name = 'roster' ${lock}`)).rows[0]
          .revision,
      );
    await vi.waitFor(revision, PATIENCE_MS);
    await operator.query('begin');
    const locked = await revision('for update');
    // Long enough for several renewals to fail.
    await operator.query('select pg_sleep(3); commit');
    await vi.waitFor(async () => expect(await revision()).toBeGreaterThan(locked), PATIENCE_MS);
    await operator.end();
    expect(node.output).not.toContain('continues without the roster');
  },
);

const REJECTIONS = {
  async 'a constraint'(port: number, cluster: string) {
    const pool = new Pool({ host: '127.0.0.1', port, user: 'postgres' });
    // The lock keeps the node from writing its row again in between.
    await pool.query(`lock table swarm.workers;
      delete from swarm.workers where cluster like '@roster:%';
      alter table swarm.workers add check (cluster = '${cluster}')`);
    await pool.end();
  },
  async 'a Redis ACL'(port: number, cluster: string) {
    const client = new Redis({ host: '127.0.0.1', port });
    await client.call('acl', 'setuser', 'default', 'resetkeys', `~swarm:{${cluster}}*`);
    client.disconnect();
  },
};

it.each(
  (
    [
      ['a constraint', 'postgres'],
      ['a Redis ACL', 'redis'],
    ] as const
  ).filter(([, kind]) => databaseKinds.includes(kind)),
)('continues without the roster if %s rejects it', async (rejection, kind) => {
  const { port } = await startServer(kind);
  const swarm = swarmOf({ DATABASE: `${kind}:${port}` });
  const first = await swarm.add();
  expect(await first.ask('visit', 'before')).toBe(1);
  await REJECTIONS[rejection](port, swarm.cluster);
  const second = await swarm.add();
  await vi.waitFor(() => expect(first.output).toContain('continues without the roster'), PATIENCE_MS);
  const names = Array.from({ length: 10 }, (_, index) => `visit-${index}`);
  expect(await Promise.all(names.map((name) => second.ask('visit', name)))).toEqual(names.map(() => 1));
  expect(first.output + second.output).not.toContain('is unavailable');
});
