import { expect, it } from 'vitest';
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
