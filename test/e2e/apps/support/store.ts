import { createRequire } from 'node:module';
import { setTimeout as passed } from 'node:timers/promises';
import { Redis } from 'ioredis';
import type { StateStore } from 'nestjs-swarm';
import { postgresStore } from 'nestjs-swarm/postgres';
import { redisStore } from 'nestjs-swarm/redis';
import { type SqliteDatabase, sqliteStore } from 'nestjs-swarm/sqlite';
import { Pool } from 'pg';

const HOST = '127.0.0.1';
const ignore = (): void => undefined;

const STORES: Readonly<Record<string, (place: string) => StateStore>> = {
  postgres(port) {
    const pool = new Pool({ host: HOST, port: Number(port), user: 'postgres', database: 'postgres' });
    // Ignore client errors, because the store retries failed requests.
    pool.on('error', ignore);
    const delayMs = Number(process.env['QUERY_DELAY_MS'] ?? 0);
    if (delayMs === 0) return postgresStore(pool);
    return postgresStore({ query: (text, values) => passed(delayMs).then(() => pool.query(text, values)) });
  },
  redis: (port) => redisStore(new Redis({ host: HOST, port: Number(port) }).on('error', ignore)),
  sqlite(file) {
    // Node.js 20 has no built-in SQLite.
    const load = createRequire(import.meta.url);
    const builtIn = process.getBuiltinModule('node:sqlite') as { DatabaseSync: unknown } | undefined;
    const Database = (builtIn?.DatabaseSync ?? load('libsql')) as new (file: string) => SqliteDatabase;
    const database = new Database(file);
    database.exec('pragma busy_timeout = 5000');
    try {
      database.exec('pragma journal_mode = wal');
    } catch {
      // If another process is switching the same new file, SQLite ignores the timeout. Wait for that process.
      database.exec('begin immediate; commit; pragma journal_mode = wal');
    }
    // Node.js 20 runs this on libsql, whose SQLite is too old for WAL mode.
    return sqliteStore(database, { acceptDataLoss: true });
  },
};

const { DATABASE = '' } = process.env;
const storeOfUrl = DATABASE.includes('://')
  ? await (await import('./url-store.js')).urlStore(DATABASE)
  : undefined;

/** Returns the store for DATABASE, which is `postgres:<port>`, `redis:<port>`, `sqlite:<file>`, or a URL. */
export function storeOfTest(): StateStore | undefined {
  const [, kind = '', place = ''] = /^(\w+):(.*)$/.exec(DATABASE) ?? [];
  return storeOfUrl ?? STORES[kind]?.(place);
}
