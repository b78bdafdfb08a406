// Stores that are given a connection string, and the checks of a database's settings.
import { MessagePattern } from '@nestjs/microservices';
import { Redis } from 'ioredis';
import { Client } from 'pg';
import { expect, it, onTestFinished } from 'vitest';
import { type StateStore, SwarmList, SwarmState, SwarmWorker } from '../../../lib/index.js';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { mysqlSchema, mysqlStore } from '../../../lib/stores/mysql/mysql-store.js';
import { postgresSchema, postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { redisStore } from '../../../lib/stores/redis/redis-store.js';
import { boot } from '../../unit/nest/module/boot.js';
import { requireClient } from '../support/clients.js';
import { startDatabase, startServer } from '../support/databases.js';
import { whyNoServer } from './support/database-server.js';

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

const unsafeIn = async (store: StateStore) =>
  (await (store as StoreBackend).unsafeSettings('shop')).map(({ name }) => name);

it.skipIf(whyNoServer('postgres') !== undefined)('owns a PostgreSQL pool', async () => {
  const connectionString = `postgres://postgres@127.0.0.1:${(await startServer('postgres')).port}/postgres`;
  const client = new Client(connectionString);
  await client.connect();
  onTestFinished(() => client.end());
  await client.query(postgresSchema({ table: 'Carts' }));
  const others = "from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()";
  const store = postgresStore({ connectionString, table: 'Carts', createTables: false });
  const node = await expectLifecycle(store, async () => (await client.query(`select pid ${others}`)).rows);
  await client.query(`select pg_terminate_backend(pid) ${others}`);
  expect(await node.add()).toBe(3);
  for (const value of ['off', 'local']) {
    await client.query(`set synchronous_commit = ${value}`);
    expect((await unsafeIn(postgresStore(client))).includes('synchronous_commit')).toBe(value === 'off');
  }
});

it.skipIf(whyNoServer('mariadb') !== undefined)('owns a MySQL pool', async () => {
  const connectionString = await startDatabase('mariadb');
  const client = await requireClient('mysql2/promise').createConnection(connectionString);
  onTestFinished(() => client.end());
  for (const statement of [...mysqlSchema(), ...mysqlSchema()]) await client.query(statement);
  const others = "select id from information_schema.processlist where user = 'app' and id <> connection_id()";
  await expectLifecycle(
    mysqlStore({ connectionString, createTables: false }),
    async () => (await client.query(others))[0],
  );
});

it.skipIf(whyNoServer('redis') !== undefined)('reports a Redis without an append-only file', async () => {
  const redis = new Redis((await startServer('redis')).port, '127.0.0.1');
  onTestFinished(() => redis.disconnect());
  for (const value of ['yes', 'no']) {
    await redis.config('SET', 'appendonly', value);
    expect(await unsafeIn(redisStore(redis))).toEqual(value === 'no' ? ['appendonly'] : []);
  }
});

it.each([postgresStore, mysqlStore])('%o rejects a missing string and unknown options', (create) => {
  const store = create as (options: object) => StateStore;
  expect(() => store({ connectionString: undefined })).toThrow('connectionString must be');
  for (const connectionString of ['db://app:a#b@host/app', 'db:app:secret@host/app', 'db://app:1/b@host/app'])
    expect(() => store({ connectionString })).toThrow('must be a URL');
  expect(() => store({ connectionString: 'db://host/app', ssl: true })).toThrow('ssl is not a known option');
});
