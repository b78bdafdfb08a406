// Runs the application of docs/production.md in real processes, on the tables of docs/databases.md.
import { rm } from 'node:fs/promises';
import { Client } from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { whyNoServer } from '../e2e/stores/support/database-server.js';
import { startServer } from '../e2e/support/databases.js';
import { codeBelow } from './support/pages.js';
import { ServerProcess } from './support/server-process.js';
import { transpilePages } from './support/transpiled-pages.js';

const WALLETS = Array.from({ length: 12 }, (_, index) => index);

/** Deposits 5 cents into every wallet, and expects this balance in each reply. */
async function expectDeposits({ port }: ServerProcess, key: string, cents: number): Promise<void> {
  const replies = WALLETS.map(async (id) => {
    const response = await fetch(`http://127.0.0.1:${port}/wallets/${id}/deposits`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': key },
      body: JSON.stringify({ cents: 5 }),
    });
    return response.json();
  });
  expect(await Promise.all(replies)).toEqual(WALLETS.map(() => ({ cents })));
}

it.skipIf(whyNoServer('postgres') !== undefined)(
  'applies each deposit once, through a crash and a full cluster restart',
  async () => {
    const { host, port } = await startServer('postgres');
    const DATABASE_URL = `postgres://postgres@${host}:${port}/postgres`;
    const client = new Client(DATABASE_URL);
    await client.connect();
    for (const { code } of codeBelow('docs/databases.md', '## PostgreSQL').slice(0, 2))
      await client.query(code);
    await client.end();

    const { folder } = await transpilePages(['docs/production.md']);
    onTestFinished(() => rm(folder, { recursive: true, force: true }));
    const settings = {
      DATABASE_URL,
      SWARM_CLUSTER: 'shop',
      SWARM_SECRET: 's'.repeat(32),
      SWARM_HOST: '127.0.0.1',
    };
    const start = async () => {
      const server = await ServerProcess.start('src/production/main.js', folder, settings);
      onTestFinished(() => server.end());
      return server;
    };
    const readiness = (server: ServerProcess) =>
      expect.poll(async () => (await server.request('GET', 'health/ready')).status, { timeout: 60_000 });

    const one = await start();
    await readiness(one).toBe(503);
    const two = await start();
    for (const server of [one, two]) await readiness(server).toBe(200);
    await expectDeposits(one, 'first', 5);

    await two.end('SIGKILL');
    await expectDeposits(one, 'first', 5);
    await expectDeposits(one, 'second', 10);

    await one.end('SIGTERM');
    const [three, four] = await Promise.all([start(), start()]);
    for (const server of [three, four]) await readiness(server).toBe(200);
    await expectDeposits(three, 'second', 10);
    await expectDeposits(four, 'third', 15);
  },
);
