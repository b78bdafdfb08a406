// For each database, its store, and the baseline of a checked read: one prepared statement that reads a row's state by its name.
import { Redis } from 'ioredis';
import type { StateStore } from 'nestjs-swarm';
import { postgresStore } from 'nestjs-swarm/postgres';
import { redisStore } from 'nestjs-swarm/redis';
import { sqliteStore } from 'nestjs-swarm/sqlite';
import { Pool } from 'pg';
import { urlStore } from '../../../e2e/apps/support/url-store.js';
import { requireClient } from '../../../e2e/support/clients.js';
import { rateOf } from './load.js';
import { payloadOf } from './payload.js';

const CONNECTIONS = 10;

type Read = (name: string) => Promise<unknown>;
type Rows = Array<[name: string, state: string]>;

const kindOf = (url: string): string => url.slice(0, url.indexOf(':'));

function sqliteFile(url: string) {
  const database = new (requireClient('better-sqlite3'))(url.slice('sqlite:'.length));
  database.exec('pragma busy_timeout = 5000; pragma journal_mode = wal');
  return database;
}

export async function storeAt(url: string): Promise<StateStore> {
  if (kindOf(url) === 'postgres') return postgresStore({ connectionString: url, createTables: true });
  if (kindOf(url) === 'sqlite') return sqliteStore(sqliteFile(url), { createTables: true });
  return kindOf(url) === 'redis' ? redisStore(new Redis(url)) : urlStore(url);
}

const TABLE = 'create table bare_reads (name varchar(100) primary key, state text)';

const BASELINES: Readonly<Record<string, (url: string, rows: Rows) => Promise<Read>>> = {
  async postgres(connectionString, rows) {
    const pool = new Pool({ connectionString, max: CONNECTIONS });
    await pool.query(TABLE);
    for (const row of rows) await pool.query('insert into bare_reads values ($1, $2)', row);
    const text = 'select state from bare_reads where name = $1';
    return (name) => pool.query({ name: 'read', text, values: [name] });
  },
  async mysql(uri, rows) {
    const pool = requireClient('mysql2/promise').createPool({ uri, connectionLimit: CONNECTIONS });
    await pool.query(TABLE);
    await pool.query('insert into bare_reads values ?', [rows]);
    return (name) => pool.execute('select state from bare_reads where name = ?', [name]);
  },
  async mongodb(url, rows) {
    const client = new (requireClient('mongodb').MongoClient)(url, { maxPoolSize: CONNECTIONS });
    const collection = client.db().collection('bare_reads');
    await collection.insertMany(rows.map(([_id, state]) => ({ _id, state })));
    return (_id) => collection.findOne({ _id });
  },
  async redis(url, rows) {
    const client = new Redis(url);
    await client.mset(rows.flat());
    return (name) => client.get(name);
  },
  async sqlite(url, rows) {
    const database = sqliteFile(url);
    database.exec(TABLE);
    for (const row of rows) database.prepare('insert into bare_reads values (?, ?)').run(...row);
    const statement = database.prepare('select state from bare_reads where name = ?');
    return async (name) => statement.get(name);
  },
};

export function bareReads() {
  let read: () => Promise<unknown>;
  return {
    makeReadRows: async (url: string, count: number, bytes: number) => {
      const state = JSON.stringify(payloadOf('object', bytes));
      const rows: Rows = Array.from({ length: count }, (_, index) => [`row-${index}`, state]);
      const readRow = await BASELINES[kindOf(url)]!(url, rows);
      let total = 0;
      read = () => readRow(rows[++total % count]![0]);
    },
    /** Reads the rows round-robin with `width` statements in flight, and returns statements per second. */
    readBareRows: (width: number, forMs: number) => rateOf(width, forMs, read),
  };
}
