// Starts a database for one test, for use with this build's stores or those of a release.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { Pool } from 'pg';
import { onTestFinished } from 'vitest';
import type * as stores from '../../../support/all-stores.js';
import { type DatabaseKind, startDatabase, startServer } from '../../support/databases.js';
import { newClient } from './mongo-clients.js';
import { newPool, urlOf } from './mysql-clients.js';
import { openSqlite } from './open-sqlite.mjs';

export type OpenStore = (of: typeof stores) => stores.StateStore;

export interface OpenDatabase {
  readonly openStore: OpenStore;
  /** Adds the sleeping workers `cart-1` to `cart-<count>` to the cluster `shop`, whose table must exist. */
  seed(count: number): Promise<unknown>;
  /** The ways to lose the entries of all workers, but not their rows. */
  readonly entryLosses: Readonly<Record<string, () => unknown>>;
}

const COLUMNS = 'cluster, name, type, groups, state, revision, fence, node, registration, format';
const insertInto = (table: string, count: number): string => `
  with recursive numbers(n) as (select 1 union all select n + 1 from numbers where n < ${count})
  insert into ${table} (${COLUMNS})
  select 'shop', 'cart-' || n, 'Cart', '[]', '{"total":1}', 1, 1, 'gone', 'r-' || n, 1 from numbers`;
const SEED_SCRIPT = `for n = 1, tonumber(ARGV[1]) do
  redis.call('HSET', 'swarm:{shop}:cart-' .. n, 'name', 'cart-' .. n, 'type', 'Cart', 'groups', '[]', 'state', '{"total":1}',
    'revision', 1, 'fence', 1, 'node', 'gone', 'registration', 'r-' .. n, 'format', 1)
end`;
const DELETE_ENTRIES_SCRIPT = `for _, key in ipairs(redis.call('KEYS', 'swarm:{shop}:*')) do
  for _, field in ipairs(redis.call('HKEYS', key)) do
    if string.sub(field, 1, 1) == '#' then redis.call('HDEL', key, field) end
  end
end`;
const documentOf = (n: number) => ({
  _id: { cluster: 'shop', name: `cart-${n}` },
  type: 'Cart',
  groups: [],
  state: { total: 1 },
  revision: 1,
  fence: 1,
  node: 'gone',
  registration: `r-${n}`,
  format: 1,
});

export async function openDatabase(kind: DatabaseKind): Promise<OpenDatabase> {
  if (kind === 'sqlite') {
    const folder = mkdtempSync(join(tmpdir(), 'sqlite-'));
    const database = await openSqlite(join(folder, 'state.db'));
    onTestFinished(() => {
      database.close();
      rmSync(folder, { recursive: true });
    });
    return {
      // Node.js 20 runs this on libsql, whose SQLite is too old for WAL mode.
      openStore: ({ sqliteStore }) => sqliteStore(database, { acceptDataLoss: true }),
      seed: async (count) => database.exec(insertInto('swarm_workers', count)),
      entryLosses: {
        delete: () => database.exec('delete from swarm_workers_entries'),
        drop: () => database.exec('drop table swarm_workers_entries'),
      },
    };
  }
  if (kind === 'mongodb') {
    const client = newClient(await startDatabase(kind));
    onTestFinished(() => client.close());
    return {
      openStore: ({ mongoStore }) => mongoStore(client.db()),
      seed: (count) =>
        client
          .db()
          .collection('swarm_workers')
          .insertMany(Array.from({ length: count }, (_, index) => documentOf(index + 1))),
      entryLosses: {
        delete: () =>
          client.db().command({ delete: 'swarm_workers_entries', deletes: [{ q: {}, limit: 0 }] }),
        drop: () => client.db().command({ drop: 'swarm_workers_entries' }),
      },
    };
  }
  const { host, port } = await startServer(kind);
  if (kind === 'redis') {
    const client = new Redis(port, host);
    onTestFinished(() => client.disconnect());
    return {
      openStore: ({ redisStore }) => redisStore(client),
      seed: (count) => client.eval(SEED_SCRIPT, 0, count),
      entryLosses: { delete: () => client.eval(DELETE_ENTRIES_SCRIPT, 0) },
    };
  }
  if (kind === 'mariadb') {
    const pool = newPool(urlOf({ host, port }));
    onTestFinished(() => pool.end());
    return {
      openStore: ({ mysqlStore }) => mysqlStore(pool),
      seed: (count) =>
        pool.query(`insert into swarm_workers (${COLUMNS}, saved_at)
          select 'shop', concat('cart-', seq), 'Cart', '[]', '{"total":1}', 1, 1, 'gone', concat('r-', seq), 1, now()
          from seq_1_to_${count}`),
      entryLosses: {
        truncate: () => pool.query('truncate swarm_workers_entries'),
        drop: () => pool.query('drop table swarm_workers_entries'),
      },
    };
  }
  // Connections that are still closing report an error when the test kills the server.
  const pool = new Pool({ host, port, user: 'postgres' }).on('error', () => undefined);
  onTestFinished(() => pool.end());
  return {
    openStore: ({ postgresStore }) => postgresStore(pool),
    seed: (count) => pool.query(`${insertInto('swarm.workers', count)}; analyze swarm.workers`),
    entryLosses: {
      truncate: () => pool.query('truncate swarm.workers_entries'),
      drop: () => pool.query('drop table swarm.workers_entries'),
      migrate: () =>
        pool.query(`create table swarm.next (like swarm.workers_entries including all);
          drop table swarm.workers_entries; alter table swarm.next rename to workers_entries`),
    },
  };
}
