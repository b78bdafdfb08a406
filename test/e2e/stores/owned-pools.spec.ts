// Stores that are given a connection string.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MessagePattern } from '@nestjs/microservices';
import { Client } from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { type StateStore, SwarmList, SwarmState, SwarmWorker } from '../../../lib/index.js';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { mysqlSchema, mysqlStore } from '../../../lib/stores/mysql/mysql-store.js';
import { postgresLinks, postgresSchema, postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { Authority } from '../../support/certificates.js';
import { boot } from '../../unit/nest/module/boot.js';
import { requireClient } from '../support/clients.js';
import { startDatabase, startServer } from '../support/databases.js';
import { PATIENCE_MS } from '../support/patience.js';
import { DatabaseServer, whyNoServer } from './support/database-server.js';

@SwarmWorker()
class Cart {
  @SwarmState() private readonly items = new SwarmList<string>();

  @MessagePattern('add')
  add() {
    return this.items.push('tea');
  }
}

async function start(store: StateStore, cluster = 'shop') {
  const { app, registry, logs } = await boot(
    { cluster, store, callTimeoutMs: 30_000 },
    { providers: [Cart] },
  );
  return { logs, add: () => registry.ref('cart', Cart).call('add'), close: () => app.close() };
}

/** Checks that a pool is open from the first node's start until the last node's stop, and can be opened again. */
async function expectLifecycle(store: StateStore, connections: () => Promise<unknown[]>) {
  const [first, other] = [await start(store), await start(store, 'other')];
  await other.close();
  expect(await first.add()).toBe(1);
  expect(await connections()).not.toEqual([]);
  await first.close();
  expect(first.logs).toEqual([]);
  // `pg` closes idle connections itself after ten seconds.
  await expect.poll(connections, { timeout: 8_000 }).toEqual([]);
  const next = await start(store);
  expect(await next.add()).toBe(2);
  return next;
}

it.skipIf(whyNoServer('postgres') !== undefined)('owns a PostgreSQL pool', async () => {
  const connectionString = `postgres://postgres@127.0.0.1:${(await startServer('postgres')).port}/postgres`;
  const client = new Client(connectionString);
  await client.connect();
  onTestFinished(() => client.end());
  await client.query(postgresSchema({ table: 'Carts' }));
  const others = "from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()";
  const store = postgresStore({
    connectionString: ` "${connectionString}" `,
    table: 'Carts',
    createTables: false,
  });
  const node = await expectLifecycle(store, async () => (await client.query(`select pid ${others}`)).rows);
  await client.query(`select pg_terminate_backend(pid) ${others}`);
  expect(await node.add()).toBe(3);
});

it.skipIf(whyNoServer('mariadb') !== undefined)('owns a MySQL pool', async () => {
  const connectionString = await startDatabase('mariadb');
  const client = await requireClient('mysql2/promise').createConnection(connectionString);
  onTestFinished(() => client.end());
  for (const statement of [...mysqlSchema(), ...mysqlSchema()]) await client.query(statement);
  const others = "select id from information_schema.processlist where user = 'app' and id <> connection_id()";
  await expectLifecycle(
    mysqlStore({ connectionString: `'${connectionString} '\r`, createTables: false }),
    async () => (await client.query(others))[0],
  );
  // A migration that waited for a writer would make all later ones wait too.
  const writer = await requireClient('mysql2/promise').createConnection(connectionString);
  onTestFinished(() => writer.end());
  for (const statement of [
    'begin',
    'delete from swarm_workers_entries where id < 0',
    "delete from swarm_workers where name = 'none'",
  ])
    await writer.query(statement);
  for (const statement of ['set lock_wait_timeout = 1', ...mysqlSchema()]) await client.query(statement);
});

it.each([postgresStore, mysqlStore])('%o rejects a missing string and unknown options', (create) => {
  const store = create as (options: object) => StateStore;
  expect(() => store({ connectionString: undefined })).toThrow('connectionString must be');
  for (const connectionString of ['db://app:a#b@host/app', 'db:app:secret@host/app', 'db://app:1/b@host/app'])
    expect(() => store({ connectionString })).toThrow('must be a URL');
  expect(() => store({ connectionString: 'db://app:50%ab@host/app' })).toThrow('%25');
  expect(() => store({ connectionString: 'db://host/app', ssl: true })).toThrow('ssl is not a known option');
});

async function postgres() {
  const host = `127.0.0.1:${(await startServer('postgres')).port}`;
  const client = new Client(`postgres://postgres@${host}/postgres`);
  await client.connect();
  onTestFinished(() => client.end());
  return { client, connectionString: `postgres://shop@${host}/postgres` };
}

it.skipIf(whyNoServer('postgres') !== undefined)(
  "migrates as the schema's owner, and again without locks",
  async () => {
    const { client } = await postgres();
    await client.query('create role shop; create schema swarm authorization shop; set role shop');
    await client.query(postgresSchema());
    await client.query('alter index swarm.workers_due_at rename to workers_due');
    await client.query(`begin; ${postgresSchema()}`);
    const locks = await client.query(
      "select mode from pg_locks where relation::regclass::text like 'swarm.%'",
    );
    expect(locks.rows).toEqual([]);
  },
);

it.skipIf(whyNoServer('postgres') !== undefined)('explains a refused login, and recovers', async () => {
  const { client, connectionString } = await postgres();
  const store = postgresStore({ connectionString });
  const links = postgresLinks({ connectionString });
  await expect(
    boot({ store, links, secret: 'a secret for this test', discovery: undefined }),
  ).rejects.toThrow('check the user');
  const { cluster, logs } = await boot({ store, discovery: undefined });
  const health = async () => JSON.stringify(await cluster.isHealthy('swarm'));
  await expect.poll(health, { timeout: PATIENCE_MS }).toContain('check the user');
  expect(logs.join()).toContain('check the user');
  await client.query('create role shop login superuser');
  await expect.poll(health, { timeout: PATIENCE_MS }).toContain('"up"');
});

it.skipIf(whyNoServer('mariadb') !== undefined)("honors a MySQL URL's TLS parameters", async () => {
  const [authority, folder] = [new Authority(), mkdtempSync(join(tmpdir(), 'mysql-tls-'))];
  onTestFinished(() => (authority.remove(), rmSync(folder, { recursive: true })));
  const files = Object.entries({ ca: authority.cert, ...authority.issue('DNS:other.test') });
  for (const [name, text] of files) writeFileSync(join(folder, name), text);
  const settings = files.map(([name]) => `--ssl-${name}=${join(folder, name)}`);
  const server = await DatabaseServer.mysql('mariadb', undefined, [
    ...settings,
    '--require-secure-transport',
  ]);
  onTestFinished(() => server.end());
  const connect = async (query: string) => {
    const store = mysqlStore({
      connectionString: `mysql://app@127.0.0.1:${server.port}/app?${query}`,
    }) as StoreBackend;
    const close = await store.ownedPool!.open();
    return store
      .find('shop', ['cart'])
      .then(
        () => 'connected',
        (error) => store.loginRefusalOf(error)?.message,
      )
      .finally(close);
  };
  const ca = join(folder, 'ca');
  for (const [query, result] of [
    ['ssl-mode=DISABLED', 'add ssl-mode'],
    ['', 'connected'],
    ['ssl-mode=REQUIRED', 'connected'],
    ['sslmode=require', 'connected'],
    ['sslaccept=accept_invalid_certs', 'connected'],
    ['ssl={"rejectUnauthorized":false}', 'connected'],
    ['ssl={"rejectUnauthorized":false}&ssl-mode=VERIFY_CA', 'add ssl-ca'],
    ['sslaccept=strict', 'add ssl-ca'],
    [`ssl-mode=VERIFY_CA&ssl-ca=${ca}`, 'connected'],
    [`sslmode=verify-full&sslrootcert=${ca}`, 'does not match'],
  ] as const)
    expect([query, await connect(query)]).toEqual([query, expect.stringContaining(result)]);
});

it.each([
  ['host/app?ssl-mode=always', "ssl-mode, or its value, isn't supported"],
  ['host/app?sslidentity=client.p12', "sslidentity, or its value, isn't supported"],
  ['host/app?ssl-ca=missing.pem', 'ENOENT'],
  ['app:100%@host/app', '%25'],
])('rejects mysql://%s', (url, fault) => {
  expect(() => mysqlStore({ connectionString: `mysql://${url}` })).toThrow(fault);
});
