// Real processes on a platform whose instances can't connect to each other.
import { Client } from 'pg';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { channelOf } from '../../../lib/transport/database/database-sockets.js';
import { combinations } from '../../support/combinations.js';
import type { AppProcess } from '../support/app-process.js';
import { AppSwarm } from '../support/app-swarm.js';
import { currentDatabaseKinds, databaseKinds, startDatabase, startServer } from '../support/databases.js';
import { PATIENCE_MS, PATIENT } from '../support/patience.js';

const OPTIONS = JSON.stringify({ ...PATIENT, heartbeatMs: 250, joinTimeoutMs: 1_000 });
const NAMES = Array.from({ length: 16 }, (_, index) => `counter-${index}`);

function swarmOn(DATABASE: string, KIND: string): AppSwarm {
  const swarm = new AppSwarm({
    app: 'links.app',
    env: { DATABASE, KIND, OPTIONS, SECRET: 'a secret for this test' },
  });
  onTestFinished(() => swarm.end());
  return swarm;
}

function untilHealth(app: AppProcess, status: string, reason: string): Promise<void> {
  const expected = { status, reason: expect.stringContaining(reason) };
  return vi.waitFor(async () => expect(await app.ask('health')).toMatchObject(expected), PATIENCE_MS);
}

it.each(combinations(currentDatabaseKinds, 'sqlite'))(
  'reports a second cluster on %s, and reads its changes',
  async (kind) => {
    const swarm = swarmOn(await startDatabase(kind), 'unlinked');
    const [a, b] = await Promise.all([swarm.add(), swarm.add()]);
    for (const app of [a, b]) await untilHealth(app, 'up', 'a second cluster');
    await a.ask('add', ['stored'], 1);
    await b.ask('add', ['stored'], 1);
    await vi.waitFor(async () => expect(await a.ask('add', ['stored'], 0)).toEqual([2]), PATIENCE_MS);
    expect(a.output).toMatch(/can't reach \S+@127\.0\.0\.1:\d+.*postgresLinks/);
  },
);

describe.runIf(databaseKinds.includes('postgres'))('postgresLinks()', () => {
  it('replaces TCP in rolling deploys, and back, without a failed call', async () => {
    const swarm = swarmOn(await startDatabase('postgres'), 'tcp');
    let total = 0;
    const callDuring = async <T>(app: AppProcess, step: Promise<T>): Promise<T> => {
      const state = { isDone: false };
      const done = step.finally(() => (state.isDone = true));
      while (!state.isDone)
        expect(new Set(await app.ask<number[]>('add', NAMES, 1))).toEqual(new Set([++total]));
      return done;
    };
    let old = await swarm.add();
    for (const KIND of ['both', 'links', 'both', 'tcp']) {
      const next = await callDuring(old, swarm.add({ KIND }));
      await callDuring(old, next.ask('ready', 2));
      await callDuring(next, swarm.terminate(old));
      old = next;
    }
  });

  it('keeps its state through foreign notifications and a database restart', async () => {
    const server = await startServer('postgres');
    const swarm = swarmOn(`postgres:${server.port}`, 'links');
    const [a] = await Promise.all([swarm.add(), swarm.add()]);
    await swarm.all('ready', 2);

    const other = new Client({ host: '127.0.0.1', port: server.port, user: 'postgres' });
    const overheard: string[] = [];
    other.on('notification', ({ payload = '' }) => overheard.push(payload));
    await other.connect();
    const { rows } = await other.query("select state from swarm.workers where name = 'roster'");
    const [listed] = rows[0].state.nodes as [{ host: string; port: number }];
    const channel = `swarm_${channelOf(listed, swarm.cluster)}`;
    await other.query(`listen ${channel}`);
    await a.ask('add', NAMES, 1);
    await other.query(`unlisten ${channel}`);
    expect(overheard.length).toBeGreaterThan(0);
    expect(overheard.map((payload) => atob(payload)).join()).not.toContain('counter-');
    const payloads = ['', '?', 'AQ==', 'é'.repeat(3_000), ...overheard];
    await other.query('select pg_notify($1, payload) from unnest($2::text[]) payload', [channel, payloads]);
    await other.end();
    await a.ask('add', NAMES, 1);

    await server.kill();
    await untilHealth(a, 'down', 'the links through PostgreSQL are down');
    const late = await swarm.add();
    await untilHealth(late, 'down', 'joining');
    await server.start();
    await swarm.all('ready', 3);
    expect(await late.ask('add', NAMES, 1)).toEqual(NAMES.map(() => 3));
    expect(swarm.apps.map(({ output }) => output).join()).toContain('Ignored a notification');
  });

  it("fails to boot if notifications don't arrive", async () => {
    await expect(swarmOn(await startDatabase('postgres'), 'pooled').add()).rejects.toThrow(
      'transaction pooler',
    );
  });
});
