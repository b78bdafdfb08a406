import { expect, it, vi } from 'vitest';
import type { StoreBackend } from '../../../lib/stores/index.js';
import { mongoStore } from '../../../lib/stores/mongodb/mongodb-store.js';
import { mysqlStore } from '../../../lib/stores/mysql/mysql-store.js';
import { postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { redisStore } from '../../../lib/stores/redis/redis-store.js';
import { sqliteStore } from '../../../lib/stores/sqlite/sqlite-store.js';

const query = async () => [];

it.each([
  ['a client without query', () => postgresStore({} as never), 'query(text, values)'],
  ['no client', () => postgresStore(undefined as never), 'query(text, values)'],
  [
    'an invalid table',
    () => postgresStore({ query }, { table: 'a; drop' }),
    'table must be a name such as "swarm.workers"',
  ],
  ['a single MySQL connection', () => mysqlStore({ query } as never), 'createPool()'],
  ['no client', () => mysqlStore(undefined as never), 'createPool()'],
  [
    'a DataSource for another database',
    () => mysqlStore({ options: { type: 'postgres' }, driver: { obtainMasterConnection: query } }),
    'of the type "mysql"',
  ],
  ['a MySQL pool without a database', () => mysqlStore({ getConnection: query }), 'has no database'],
  ['an invalid MySQL table', () => mysqlStore({ getConnection: query }, { table: 'a`b' }), 'table must be'],
  [
    'a pool of mysql',
    () => mysqlStore({ getConnection: query, acquireConnection: query } as never),
    'needs mysql2',
  ],
  [
    'a pool of mariadb',
    () => mysqlStore({ getConnection: query, activeConnections: query } as never),
    'needs mysql2',
  ],
  [
    'a DataSource that has picked mysql',
    () => mysqlStore({ options: { type: 'mysql' }, driver: { pool: { acquireConnection: query } } } as never),
    "connectorPackage: 'mysql2'",
  ],
  [
    'a string for createTables',
    () => postgresStore({ query }, { createTables: 'false' as never }),
    'true or false',
  ],
  [
    'a string for acceptDataLoss',
    () => redisStore({ call: query }, { acceptDataLoss: 'false' as never }),
    'true or false',
  ],
  ['a MongoClient', () => mongoStore({ db: query } as never), 'client.db()'],
  ['no client', () => mongoStore(undefined as never), 'client.db()'],
  [
    'an invalid collection',
    () => mongoStore({ databaseName: 'shop', command: query }, { collection: 'system.users' }),
    'collection must be',
  ],
  ['a client without call', () => redisStore({} as never), 'call or sendCommand'],
  ['no client', () => redisStore(undefined as never), 'call or sendCommand'],
  ["an object that isn't a database", () => sqliteStore({} as never), 'node:sqlite or better-sqlite3'],
  ['no database', () => sqliteStore(undefined as never), 'node:sqlite or better-sqlite3'],
  [
    'a schema in SQLite',
    () => sqliteStore({ exec: query, prepare: query } as never, { table: 'a.b' }),
    'table',
  ],
])('rejects %s', (_, make, message) => {
  expect(make).toThrow(message);
});

it('names mysql2 if a DataSource turns out to use mysql', async () => {
  const release = vi.fn();
  const driver = { database: 'app', obtainMasterConnection: async () => ({ _protocol: {}, release }) };
  const store = mysqlStore({ options: { type: 'mysql' }, driver }) as StoreBackend;
  await expect(store.find('shop', ['cart'])).rejects.toThrow('needs mysql2');
  expect(release).toHaveBeenCalledOnce();
});
