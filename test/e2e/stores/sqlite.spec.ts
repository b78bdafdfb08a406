import { fork } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type SqliteDatabase, sqliteStore } from '../../../lib/stores/sqlite/sqlite-store.js';
import type { StoreBackend } from '../../../lib/stores/backend/store-backend.js';
import { decoded, describeStore, encoded, firstClaim, nodeStore, TIMEOUT_MS } from './support/contract.js';
import { entriesOf, entryOf, entrySave, expectEntries } from './support/entry-contract.js';
import { openSqlite } from './support/open-sqlite.mjs';
import { firstSave, isRowErrorOf, stateOf, stateWithReminder } from './support/requests.js';
import { expectTableCreation } from './support/schema-changes.js';
import { expectWritten, writtenFile } from './written/format-1.js';
import { expectWrittenEntries } from './written/format-2.js';
import { dueNames } from './support/node-store.js';

const WRITER = fileURLToPath(new URL('./support/sqlite-writer.mjs', import.meta.url));
/** The number of acknowledged changes that each writer makes before it's killed. */
const CHANGES = 100;

/** Many of these databases are in memory, and on Node.js 20, libsql's SQLite is too old for WAL mode. */
const storeOn = (database: SqliteDatabase, createTables?: boolean) =>
  sqliteStore(database, { createTables, acceptDataLoss: true });

/**
 * Runs two writer processes, each with its own workers, then kills them. Records each worker's last
 * acknowledged revision in `confirmed`.
 */
async function countUntilKilled(file: string, confirmed: Map<string, number>): Promise<void> {
  const writers = ['a', 'b'].map((writer) => fork(WRITER, [file, `${writer}-1`, `${writer}-2`]));
  const counted = writers.map(
    (writer) =>
      new Promise<void>((resolve, reject) => {
        let changes = 0;
        writer.on('message', ([name, revision]: [string, number]) => {
          confirmed.set(name, revision);
          if ((changes += 1) === CHANGES) resolve();
        });
        writer.on('exit', (code) => reject(new Error(`a writer exited with code ${code}`)));
      }),
  );
  try {
    await Promise.all(counted);
  } finally {
    const ends = writers.map((writer) => once(writer, 'close'));
    for (const writer of writers) writer.kill('SIGKILL');
    await Promise.all(ends);
  }
}

const skipReason =
  process.env['CI'] === 'true'
    ? undefined
    : await openSqlite(':memory:').then(
        (database) => void database.close(),
        () => 'neither node:sqlite nor libsql is available',
      );

describeStore(
  'SQLite',
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'sqlite-'));
    const file = join(folder, 'state.db');
    // Give each node its own connection.
    const databases = await Promise.all(Array.from({ length: 40 }, () => openSqlite(file)));
    const [first] = databases;
    let opened = 0;
    const where = `where cluster = 'shop' and name = ?`;
    return {
      open: () => storeOn(databases[(opened += 1) % databases.length]!),
      columns: {
        async write(name, column, value) {
          first!.prepare(`update swarm_workers set ${column} = ? ${where}`).run(value, name);
        },
        async read(name, column) {
          const [row] = first!.prepare(`select ${column} as value from swarm_workers ${where}`).all(name);
          return (row as { readonly value: unknown }).value;
        },
      },
      async end() {
        for (const database of databases) database.close();
        rmSync(folder, { recursive: true });
      },
    };
  },
  skipReason,
);

describe.skipIf(skipReason !== undefined)('SQLite', () => {
  let folder: string;
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'sqlite-'));
  });
  afterAll(() => rmSync(folder, { recursive: true }));

  it('reads rows written in format 1', async () => {
    const database = await openSqlite(':memory:');
    database.exec(writtenFile('format-1.sqlite.sql'));
    await expectWritten(storeOn(database));
    database.close();
  });

  it('reads rows written in format 2', async () => {
    const database = await openSqlite(':memory:');
    database.exec(writtenFile('format-2.sqlite.sql'));
    await expectWrittenEntries(storeOn(database));
    database.close();
  });

  it('keeps every acknowledged change when the writing processes are killed', async () => {
    const file = join(folder, 'crashes.db');
    const confirmed = new Map<string, number>();
    let database = await openSqlite(file);
    for (let crashes = 0; crashes < 2; crashes += 1) {
      await countUntilKilled(file, confirmed);
      // Close the last connection, so that the next one has to recover the file.
      database.close();
      database = await openSqlite(file);
      const found = await nodeStore(storeOn(database)).find([...confirmed.keys()], TIMEOUT_MS);
      for (const [index, [name, revision]] of [...confirmed].entries())
        expect(found[index]?.revision, name).toBeGreaterThanOrEqual(revision);
    }
    database.close();
    expect(confirmed.size).toBe(4);
  });

  it('leaves the lock free for other processes after a long transaction', async () => {
    const database = await openSqlite(join(folder, 'slow.db'));
    const steps: string[] = [];
    const slow = {
      prepare: (sql: string) => database.prepare(sql),
      exec(sql: string) {
        database.exec(sql);
        if (/^(begin|commit)/.test(sql)) steps.push(sql);
        // Simulate a slow disk.
        const until = performance.now() + (sql === 'commit' ? 5 : 0);
        while (performance.now() < until);
      },
    };
    const node = nodeStore(storeOn(slow));
    const others = setInterval(() => {
      if (steps.at(-1) === 'commit') steps.push('free');
    }, 1);
    await Promise.all(['a', 'b', 'c'].map((name) => node.claim([firstClaim(name)], TIMEOUT_MS)));
    clearInterval(others);
    const transaction = ['begin immediate', 'commit', 'free'];
    expect(steps.slice(0, 8)).toEqual([...transaction, ...transaction, ...transaction].slice(0, 8));
    database.close();
  });

  it.each(['missing', 'replaced'])("doesn't acknowledge a save while the file is %s", async (how) => {
    const file = join(folder, `${how}.db`);
    const database = await openSqlite(file);
    const node = nodeStore(storeOn(database));
    await node.claim([firstClaim('cart')], TIMEOUT_MS);
    renameSync(file, `${file}.old`);
    if (how === 'replaced') copyFileSync(`${file}.old`, file);
    const save = { name: 'cart', fence: 1, node: 'a', revision: 1, state: encoded('kept') };
    await expect(node.save([save], TIMEOUT_MS)).rejects.toThrow('its file was deleted, moved, or replaced');
    renameSync(`${file}.old`, file);
    expect(await node.save([save], TIMEOUT_MS)).toEqual([{ isDone: true }]);
    database.close();
  });

  it("doesn't acknowledge a save after the log is gone, even if another one appears", async () => {
    const file = join(folder, 'no-log.db');
    const database = await openSqlite(file);
    const node = nodeStore(storeOn(database));
    await node.claim([firstClaim('cart')], TIMEOUT_MS);
    const save = { name: 'cart', fence: 1, node: 'a', revision: 1, state: encoded('kept') };
    renameSync(`${file}-wal`, `${file}.old`);
    await expect(node.save([save], TIMEOUT_MS)).rejects.toThrow('its -wal file was deleted or moved');
    copyFileSync(`${file}.old`, `${file}-wal`);
    await expect(node.save([save], TIMEOUT_MS)).rejects.toThrow('its -wal file was deleted or moved');
    database.close();
  });

  it("doesn't acknowledge a save if the log was replaced since the last one", async () => {
    const file = join(folder, 'other-log.db');
    const database = await openSqlite(file);
    const node = nodeStore(storeOn(database));
    await node.claim([firstClaim('cart')], TIMEOUT_MS);
    copyFileSync(`${file}-wal`, `${file}.new`);
    renameSync(`${file}.new`, `${file}-wal`);
    const save = { name: 'cart', fence: 1, node: 'a', revision: 1, state: encoded('kept') };
    await expect(node.save([save], TIMEOUT_MS)).rejects.toThrow('its -wal file was deleted or moved');
    database.close();
  });

  it('keeps saving if the application switches the journal mode', async () => {
    const database = await openSqlite(join(folder, 'switched.db'));
    const node = nodeStore(storeOn(database));
    for (const [index, modes] of [[], ['delete'], ['wal'], ['delete', 'wal']].entries()) {
      for (const mode of modes) database.exec(`pragma journal_mode = ${mode}`);
      await firstSave(node, `cart${index}`, index);
      expect(await stateOf(node, `cart${index}`)).toBe(index);
    }
    database.close();
  });

  it("keeps saving if the file can't be checked", async () => {
    const file = join(folder, 'unchecked.db');
    const database = await openSqlite(file);
    const node = nodeStore(storeOn(database));
    await firstSave(node, 'first', 1);
    // A loop fails the check like a missing permission, and also for root.
    renameSync(file, `${file}.old`);
    symlinkSync(file, file);
    await firstSave(node, 'second', 2);
    expect(await stateOf(node, 'second')).toBe(2);
    database.close();
  });

  it("waits for the application's open transaction to end", async () => {
    const database = await openSqlite(join(folder, 'busy.db'));
    const node = nodeStore(storeOn(database));
    await node.claim([firstClaim('cart')], TIMEOUT_MS);
    database.exec('begin');
    const save = { name: 'cart', fence: 1, node: 'a', revision: 1, state: encoded('kept') };
    await expect(node.save([save], 50)).rejects.toThrow(
      'SQLite could not save "cart": cannot start a transaction',
    );
    const saved = node.save([save], TIMEOUT_MS);
    database.exec('rollback');
    expect(await saved).toEqual([{ isDone: true }]);
    const [found] = await node.claim([{ name: 'cart', fence: 2, node: 'b' }], TIMEOUT_MS);
    expect(found?.isDone && decoded(found.state)).toBe('kept');
    database.close();
  });

  it.each([
    [
      'a unique index',
      "create unique index coupons on swarm_workers (state->>'coupon')",
      'UNIQUE constraint failed',
    ],
    ...['abort', 'fail', 'rollback'].map((action) => [
      `a trigger that raises ${action}`,
      `create trigger checked before update on swarm_workers when new.name = 'bad' begin select raise(${action}, 'no coupons'); end`,
      'no coupons',
    ]),
    [
      'a trigger that skips the write',
      "create trigger skipped before update on swarm_workers when new.name = 'bad' begin select raise(ignore); end",
      'skipped the write',
    ],
    [
      'a function that fails',
      "create index parsed on swarm_workers (json(state->>'coupon')) where name = 'bad'",
      'malformed JSON',
    ],
  ])('reports %s as a row error, and saves the other rows afterwards', async (_, sql, message) => {
    const database = await openSqlite(':memory:');
    const store = storeOn(database) as StoreBackend;
    for (const name of ['good', 'bad']) await firstSave(nodeStore(store), name, {});
    database.exec(sql!);
    const saves = ['good', 'bad'].map((name) => {
      return {
        name,
        fence: 1,
        node: 'a',
        revision: 2,
        state: '{"coupon":"x"}',
        reminders: null,
        answers: null,
        dueAt: null,
      };
    });
    const saved = store.save('shop', saves);
    await expect(saved).rejects.toThrow(message);
    expect(await isRowErrorOf(store, saved)).toBe(true);
    expect(await store.find('shop', ['good', 'bad'])).toMatchObject([{ revision: 1 }, { revision: 1 }]);
    expect(await store.save('shop', saves.slice(0, 1))).toEqual([{ isDone: true }]);
    database.close();
  });

  it('reports the tables that it creates, unless createTables is false', async () => {
    const database = await openSqlite(':memory:');
    await expectTableCreation(
      (createTables) => storeOn(database, createTables),
      () => database.exec('drop table swarm_workers; drop table swarm_workers_entries'),
    );
    database.close();
  });

  it('creates the entries table only for a row that has entries', async () => {
    const database = await openSqlite(':memory:');
    const node = nodeStore(storeOn(database));
    const tables = () => database.prepare("select name from sqlite_master where type = 'table'").all();
    for (const name of ['cart', 'room']) await firstSave(node, name, {});
    await node.remove([{ name: 'cart', fence: 1, node: 'a' }], TIMEOUT_MS);
    expect(tables()).toHaveLength(1);
    await expectEntries(node, 'room', 2);
    expect(tables()).toHaveLength(2);
    database.close();
  });

  it.each([
    ['insert', { written: [entryOf(4)] }],
    ['delete', { deleted: [2] }],
    ['delete', { replacesAll: true }],
  ])('rejects a whole save if a trigger skips the %s of an entry', async (event, changes) => {
    const database = await openSqlite(':memory:');
    const node = nodeStore(storeOn(database));
    await firstSave(node, 'room', {});
    await expectEntries(node, 'room', 2);
    database.exec(
      `create trigger skipped before ${event} on swarm_workers_entries begin select raise(ignore); end`,
    );
    expect(await node.save([entrySave('room', 4, changes)], TIMEOUT_MS)).toMatchObject([
      { failure: 'rejected' },
    ]);
    expect(await node.find(['room'], TIMEOUT_MS)).toMatchObject([{ revision: 3 }]);
    expect(await entriesOf(node, 'room')).toEqual([entryOf(2), entryOf(3)]);
    database.close();
  });

  it("doesn't report a read-only database as a row error", async () => {
    const database = await openSqlite(':memory:');
    const store = storeOn(database) as StoreBackend;
    await firstSave(nodeStore(store), 'cart', {});
    database.exec('pragma query_only = true');
    expect(await isRowErrorOf(store, store.remove('shop', [{ name: 'cart', fence: 1, node: 'a' }]))).toBe(
      false,
    );
    database.close();
  });

  it('reads a state that an operator stored as a blob', async () => {
    const database = await openSqlite(':memory:');
    const node = nodeStore(storeOn(database));
    await firstSave(node, 'cart', {});
    database.exec(`update swarm_workers set state = cast('{"total":3}' as blob)`);
    expect(await stateOf(node, 'cart')).toEqual({ total: 3 });
    database.close();
  });

  it("doesn't treat a reminder after the year 9999 as due", async () => {
    const database = await openSqlite(':memory:');
    const node = nodeStore(storeOn(database));
    await firstSave(node, 'cart', stateWithReminder(new Date(Date.UTC(10_000, 0))));
    expect(await dueNames(node, Date.now())).toEqual([]);
    database.close();
  });
});
