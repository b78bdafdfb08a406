import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'libsql';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { SwarmConfigurationError } from '../../../../lib/index.js';
import { postgresStore } from '../../../../lib/stores/postgres/postgres-store.js';
import { type SqliteDatabase, sqliteStore } from '../../../../lib/stores/sqlite/sqlite-store.js';
import { expectMigration, expectRefusal, faultsOf } from '../../../e2e/stores/support/requests.js';
import { eventually } from '../../../support/eventually.js';
import { boot } from './boot.js';

afterEach(() => void vi.unstubAllEnvs());

function newFile() {
  const folder = mkdtempSync(join(tmpdir(), 'sqlite-'));
  const database = new Database(join(folder, 'state.db'));
  onTestFinished(() => {
    database.close();
    rmSync(folder, { recursive: true });
  });
  return database;
}

const tablesOf = (database: SqliteDatabase) =>
  database.prepare("select name from sqlite_master where type = 'table'").all();

it('fails the boot with both remedies if the database can lose changes', async () => {
  const database = new Database(':memory:');
  const booting = boot({ store: sqliteStore(database) });
  await expect(booting).rejects.toThrow(SwarmConfigurationError);
  await expect(booting).rejects.toThrow(/has no file.*open it with a path.*acceptDataLoss: true/);
  expect(tablesOf(database)).toEqual([]);
  expect((await boot({ store: sqliteStore(database, { acceptDataLoss: true }) })).logs).toEqual([]);
});

it('boots while the database is unreachable, and uses it only once it passes', async () => {
  let fsync: string | undefined;
  const others: string[] = [];
  const query = async (text: string) => {
    if (fsync === undefined) throw new Error('connection refused');
    if (text.includes('fsync')) return [{ fsync }];
    others.push(text);
    return text.includes('as status') ? [{ status: 'ready' }] : [];
  };
  const { cluster } = await boot({ store: postgresStore({ query }) });
  const health = () => JSON.stringify(cluster.isHealthy());
  await eventually(() => expect(health()).toContain('connection refused'));
  fsync = 'off';
  await eventually(() => expect(health()).toContain('fsync is off'));
  expect(others).toEqual([]);
  fsync = 'on';
  await eventually(() => expect(health()).toContain('"up"'));
});

describe('in production', () => {
  it('fails the boot without the tables, unless createTables is true', async () => {
    const database = newFile();
    const store = sqliteStore(database);
    vi.stubEnv('NODE_ENV', 'production');
    await expect(boot({ store })).rejects.toThrow('creates no tables in production');
    expect(tablesOf(database)).toEqual([]);
    await boot({ store: sqliteStore(database, { createTables: true }) });
    await eventually(() => expect(tablesOf(database)).toEqual([{ name: 'swarm_workers' }]));
  });

  it('prints the migration for the missing tables', async () => {
    vi.stubEnv('NODE_ENV', 'production');
    const database = newFile();
    await expectMigration(
      sqliteStore(database),
      (sql) => database.exec(sql),
      'drop table swarm_workers_entries',
    );
  });
});

describe('SQLite', () => {
  it('sets its own pragmas', async () => {
    const database = newFile();
    database.exec('pragma synchronous = off; pragma busy_timeout = 5000');
    expect(await faultsOf(sqliteStore(database))).toEqual([]);
    expect(
      ['synchronous', 'busy_timeout'].flatMap((name) => database.prepare(`pragma ${name}`).all()),
    ).toEqual([{ synchronous: 3 }, { timeout: 0 }]);
  });

  it('refuses a journal in memory', async () => {
    const database = newFile();
    database.exec('pragma journal_mode = memory');
    await expectRefusal((options) => sqliteStore(database, options), 'journal_mode is memory');
  });

  it.each([
    ['3.9.9', 1],
    ['3.51.2', 1],
    ['3.51.3', 0],
    ['3.100.0', 0],
  ])('finds in the WAL mode of version %s %i faults', async (version, count) => {
    const database = newFile();
    database.exec('pragma journal_mode = wal');
    const store = sqliteStore({
      exec: (sql) => database.exec(sql),
      prepare: (sql) => database.prepare(sql.replace('sqlite_version()', `'${version}'`)),
    });
    expect(await faultsOf(store)).toEqual(
      Array(count).fill(expect.stringContaining(`bug in version ${version}`)),
    );
  });
});
