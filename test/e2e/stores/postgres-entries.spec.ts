// What PostgreSQL does for entries and prepared statements, beyond the contract: privileges, locks, plans, and rewritten values.
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { NodeRuntime } from '../../../lib/common/runtime/node-runtime.js';
import { seededRandom } from '../../../lib/common/runtime/virtual-runtime.js';
import { StoredWorkers } from '../../../lib/kernel/durability/store/stored-workers.js';
import type { SaveRequest } from '../../../lib/stores/index.js';
import { postgresStore } from '../../../lib/stores/postgres/postgres-store.js';
import { codeBelow } from '../../package/support/pages.js';
import { encoded, firstClaim, nodeStore, TIMEOUT_MS } from './support/contract.js';
import { DatabaseServer, whyNoServer } from './support/database-server.js';
import { entriesOf, entryOf, entrySave, expectEntries } from './support/entry-contract.js';
import { firstSave, stateOf, stateWithReminder } from './support/requests.js';
import { expectEntriesToBeDeleted, expectTableCreation } from './support/schema-changes.js';
import { expectWritten, writtenFile } from './written/format-1.js';
import { dueNames } from './support/node-store.js';

const [workersSql, entriesSql] = codeBelow('docs/databases/postgresql.md', '# PostgreSQL').map(
  ({ code }) => code,
);

describe.skipIf(whyNoServer('postgres') !== undefined)('PostgreSQL', () => {
  let server: DatabaseServer;
  let operator: Pool;
  let schemas = 0;
  const poolOf = (user: string, max: number) =>
    new Pool({ host: server.host, port: server.port, user, database: 'postgres', max });
  beforeAll(async () => {
    server = await DatabaseServer.postgres();
    operator = poolOf('postgres', 4);
  });
  afterAll(async () => {
    await operator?.end();
    await server?.end();
  });

  /** Returns a node with one connection. Unless `schema` is given, it has a schema of its own. */
  function connect(user = 'postgres', schema = `entries_${++schemas}`) {
    const pool = poolOf(user, 1);
    onTestFinished(() => pool.end());
    const store = postgresStore(pool, { table: `${schema}.workers` });
    /** Returns how many rows of a table are read while `run` runs. */
    async function rowsRead(table: string, run: () => Promise<unknown>): Promise<number> {
      const count = async () => {
        const text = `select seq_tup_read + idx_tup_fetch as count from pg_stat_xact_user_tables where relid = $1::regclass`;
        return Number((await pool.query<{ count: string }>(text, [`${schema}.${table}`])).rows[0]!.count);
      };
      await pool.query('begin');
      const before = await count();
      await run();
      const after = await count();
      await pool.query('commit');
      return after - before;
    }
    return { schema, pool, store, node: nodeStore(store), rowsRead };
  }

  it("lists a type without reading the others' rows once the documented index exists", async () => {
    const { schema, node, rowsRead } = connect();
    await firstSave(node, 'a', {});
    await operator.query(`insert into ${schema}.workers (cluster, name, type, groups, revision, fence, node, registration, format)
      select cluster, added.type || '-' || n, added.type, groups, revision, fence, node, registration, format
      from ${schema}.workers, (values ('early', 20000), ('few', 120), ('late', 20000)) as added(type, count), generate_series(1, count) as n`);
    const list = async (prefix: string) => {
      const names = [];
      let cursor: string | undefined;
      do {
        const page = await node.scan({ prefix, type: 'few', cursor, limit: 50 }, TIMEOUT_MS);
        names.push(...page.rows.map(({ name }) => name));
        ({ cursor } = page);
      } while (cursor !== undefined);
      return names;
    };
    const listAll = async () => [await list(''), await list('few-1'), await list('e'), await list('l')];
    const expected = await listAll();
    expect(expected.map(({ length }) => length)).toEqual([120, 32, 0, 0]);

    const [index] = codeBelow('docs/databases/postgresql.md', '## Index for large tables');
    await operator.query(index!.code.replace('swarm.', `${schema}.`));
    await operator.query(`analyze ${schema}.workers`);
    expect(await listAll()).toEqual(expected);
    expect(await rowsRead('workers', () => list(''))).toBeLessThan(3_000);
    const firstPage = () => node.scan({ prefix: '', type: 'late', limit: 50 }, TIMEOUT_MS);
    expect(await rowsRead('workers', firstPage)).toBeLessThan(3_000);

    // The clock stands still, so that only the number of rows limits the count.
    const runtime = Object.assign(new NodeRuntime(), { now: () => 0 });
    const members = { ring: () => [{ info: { store: { types: ['few', 'late'] } } }] };
    const parts = { runtime, members, store: node, index: new Map(), connection: {} };
    const { byType, completeTypes } = await new StoredWorkers(parts as never).countSleeping();
    expect([byType.get('few'), byType.get('late'), completeTypes]).toEqual([120, 1_000, new Set(['few'])]);
  });

  it('needs the documented entries table and its privileges only for entries', async () => {
    await operator.query(`create role app login; ${workersSql}`);
    await operator.query(
      'grant usage on schema swarm to app; grant select, insert, update, delete on swarm.workers to app',
    );
    const { node } = connect('app', 'swarm');
    await expect(node.prepareEntries(TIMEOUT_MS)).rejects.toThrow('permission denied for schema swarm');
    for (const name of ['cart', 'room']) await firstSave(node, name, {});
    expect(await node.remove([{ name: 'cart', fence: 1, node: 'a' }], TIMEOUT_MS)).toEqual([
      { isDone: true },
    ]);

    await operator.query(entriesSql!);
    for (const privilege of ['select', 'insert', 'update', 'delete']) {
      await operator.query(`grant select, insert, update, delete on swarm.workers_entries to app;
        revoke ${privilege} on swarm.workers_entries from app`);
      await expect(node.prepareEntries(TIMEOUT_MS)).rejects.toThrow(
        'permission denied for table workers_entries',
      );
    }
    await operator.query('grant delete on swarm.workers_entries to app');
    await expectEntries(node, 'room', 2);

    const made = connect();
    await made.node.prepareEntries(TIMEOUT_MS);
    const definitionOf = async (schema: string) => {
      const text = `select concat_ws(' ', attname, atttypid, attnotnull, attcollation) from pg_attribute where attrelid = $1::regclass and attnum > 0
        union all select replace(pg_get_constraintdef(oid), $2, '') from pg_constraint where conrelid = $1::regclass order by 1`;
      return (await operator.query(text, [`${schema}.workers_entries`, schema])).rows;
    };
    expect(await definitionOf('swarm')).toEqual(await definitionOf(made.schema));
  });

  /** Saves a first state with `method` in place of lz4, and returns the column's method, or '' for the default. */
  async function compressionWith(method: string): Promise<string> {
    const table = `compressed_${method}.workers`;
    const query = (text: string, values: unknown[]) =>
      operator.query(text.replace('compression lz4', `compression ${method}`), values);
    await firstSave(nodeStore(postgresStore({ query }, { table })), 'cart', {});
    // The catalog has `attcompression` only from PostgreSQL 14.
    const { rows } = await operator.query<{ attcompression?: string }>(
      `select * from pg_attribute where attrelid = $1::regclass and attname = 'state'`,
      [table],
    );
    return rows[0]!.attcompression ?? '';
  }

  it('creates the state column with lz4 if the server supports it', async () => {
    const { rowCount } = await operator.query(
      `select from pg_settings where name = 'default_toast_compression' and 'lz4' = any(enumvals)`,
    );
    expect(await compressionWith('lz4')).toBe(rowCount === 1 ? 'l' : '');
  });

  it('creates the state column with the default compression if the server lacks lz4', async () => {
    expect(await compressionWith('unknown')).toBe('');
  });

  it('reports the tables that it creates, unless createTables is false', () => {
    const { pool, schema } = connect();
    return expectTableCreation(
      (createTables) => postgresStore(pool, { table: `${schema}.workers`, createTables }),
      () => operator.query(`drop schema ${schema} cascade`),
    );
  });

  it('deletes entries without the foreign key', async () => {
    const { node, schema } = connect();
    await node.prepareEntries(TIMEOUT_MS);
    await operator.query(
      `alter table ${schema}.workers_entries drop constraint workers_entries_name_cluster_fkey`,
    );
    await expectEntriesToBeDeleted(
      node,
      async () => (await operator.query(`select name from ${schema}.workers_entries`)).rows,
    );
  });

  describe.each([['room'], ['room', 'hall']])(
    'if a save commits while a statement for %j is running',
    (...names) => {
      /** A policy holds the statement up after it has taken its snapshot, and before it locks a row. */
      async function race<T>(statement: (node: ReturnType<typeof nodeStore>) => Promise<T>) {
        const { node: writer, schema } = connect();
        for (const name of names) {
          await firstSave(writer, name, {});
          await expectEntries(writer, name, 2);
        }
        await operator.query(`create role ${schema} login; grant usage on schema ${schema} to ${schema};
        grant all on all tables in schema ${schema} to ${schema};
        alter table ${schema}.workers_entries drop constraint workers_entries_name_cluster_fkey;
        alter table ${schema}.workers enable row level security;
        create function ${schema}.gate() returns boolean language sql set lock_timeout = 0
          as 'select pg_advisory_xact_lock_shared(1); select true';
        create policy gate on ${schema}.workers using (${schema}.gate())`);
        const { node } = connect(schema, schema);
        await node.prepareEntries(TIMEOUT_MS);
        const gate = await operator.connect();
        await gate.query('select pg_advisory_lock(1)');
        const running = statement(node);
        const waiters = `select from pg_locks where locktype = 'advisory' and not granted`;
        await expect
          .poll(async () => (await operator.query(waiters)).rowCount, { timeout: TIMEOUT_MS })
          .toBe(1);
        expect(
          await writer.save([entrySave('room', 4, { written: [entryOf(4)] })], TIMEOUT_MS),
        ).toMatchObject([{ isDone: true }]);
        gate.release(true);
        return { results: await running, schema };
      }

      it("doesn't return the old entries with the new state", async () => {
        const claims = names.map((name) => ({
          ...firstClaim(name),
          insert: undefined,
          registration: firstClaim(name).insert!.registration,
          fence: 2,
          withEntries: true,
        }));
        const {
          results: [room, ...others],
        } = await race((node) => node.claim(claims, TIMEOUT_MS));
        expect(room).toMatchObject({ isDone: true, worker: { revision: 4 }, firstPage: undefined });
        for (const other of others)
          expect(other).toMatchObject({ firstPage: { entries: [entryOf(2), entryOf(3)] } });
      });

      it('deletes the new entries too', async () => {
        const removals = names.map((name) => ({ name, fence: 1, node: 'a', format: 2 }));
        const { results, schema } = await race((node) => node.remove(removals, TIMEOUT_MS));
        expect(results).toEqual(names.map(() => ({ isDone: true })));
        expect((await operator.query(`select from ${schema}.workers_entries`)).rowCount).toBe(0);
      });
    },
  );

  it('takes three statements to create and save a worker', async () => {
    const { node, pool } = connect();
    await firstSave(node, 'first', {});
    const query = vi.spyOn(pool, 'query');
    expect(await node.claim([{ name: 'cart', fence: 1, node: 'a' }], TIMEOUT_MS)).toEqual([
      { isDone: false },
    ]);
    await firstSave(node, 'cart', {});
    expect(query).toHaveBeenCalledTimes(3);
  });

  it('adds entries to a table of an earlier release, while several nodes do the same', async () => {
    await operator.query(writtenFile('format-1.postgres.sql'));
    const nodes = Array.from({ length: 4 }, () => connect('postgres', 'written'));
    await Promise.all(nodes.map(({ node }) => node.prepareEntries(TIMEOUT_MS)));
    const { node, store } = nodes[0]!;
    await firstSave(node, 'room', {});
    await expectEntries(node, 'room', 2);
    await expectWritten(store);
    await operator.query(`update written.workers set cluster = 'new' where cluster = 'shop'`);
    expect(await entriesOf(nodeStore(store, 'new'), 'room')).toHaveLength(2);
  });

  it("doesn't wait for an open transaction to create the entries table, which would block all saves", async () => {
    const { node, schema } = connect();
    await firstSave(node, 'room', {});
    const other = await operator.connect();
    onTestFinished(() => other.release(true));
    await other.query(`begin; delete from ${schema}.workers where false`);
    await expect(node.prepareEntries(TIMEOUT_MS)).rejects.toThrow('lock timeout');
    await other.query('commit');
    await expectEntries(node, 'room', 2);
  });

  it('rejects only the save whose entry violates a constraint, and none of its changes apply', async () => {
    const { node, schema } = connect();
    for (const name of ['good', 'bad']) await firstSave(node, name, {});
    for (const name of ['good', 'bad']) await expectEntries(node, name, 2);
    await operator.query(`alter table ${schema}.workers_entries add check (value::text <> '"bad"')`);
    const saves = ['good', 'bad'].map((name) =>
      entrySave(name, 4, { written: [entryOf(4, name)], deleted: [2] }),
    );
    expect(await node.save(saves, TIMEOUT_MS)).toMatchObject([{ isDone: true }, { failure: 'rejected' }]);
    expect(await node.find(['bad'], TIMEOUT_MS)).toMatchObject([{ revision: 3 }]);
    expect(await entriesOf(node, 'bad')).toEqual([entryOf(2), entryOf(3)]);
  });

  it.each([1, 2, 3])('saves any text in a batch of names, keys, and states (seed %i)', async (seed) => {
    const { node, pool } = connect();
    const random = seededRandom(seed);
    const pieces = [...'\t\n\r\\"\',{} aé😀\x1E\x1F', '\\n', '\\N', 'NULL', '$2'];
    const text = () =>
      Array.from({ length: random() * 5 }, () => pieces[Math.floor(random() * pieces.length)]).join('');
    await node.prepareEntries(TIMEOUT_MS);
    const query = vi.spyOn(pool, 'query');
    for (let round = 0; round < 30; round++) {
      const workers = Array.from({ length: 2 + random() * 4 }, (_, at) => ({
        claim: { name: `${text()}-${round}-${at}-${text()}`, node: `a${text()}` },
        state: { [text()]: text(), long: text().repeat(50) },
        written: [{ ...entryOf(1, text(), text()), field: text() }],
      }));
      await node.claim(
        workers.map(({ claim }) => Object.assign(firstClaim(claim.name), claim)),
        TIMEOUT_MS,
      );
      const saves = workers.map(({ claim, state, written }) =>
        Object.assign(entrySave(claim.name, 1, { replacesAll: true, written }), claim, {
          state: encoded(state),
        }),
      );
      query.mockClear();
      expect(await node.save(saves, TIMEOUT_MS)).toEqual(saves.map(() => ({ isDone: true })));

      // A failed batch is retried row by row, which would hide a broken statement.
      const sent = query.mock.calls.filter((call) => JSON.stringify(call).includes('saved_at = now()'));
      const claims = workers.map(({ claim }) => claim.name + claim.node).join();
      expect(sent).toHaveLength(claims.includes('\x1E') || claims.includes('\x1F') ? 2 : 1);
      for (const { claim, state, written } of workers)
        expect([await stateOf(node, claim.name), await entriesOf(node, claim.name)]).toEqual([
          state,
          written,
        ]);
    }
  });

  it("reads only a batch's rows from a table that has never been analyzed", async () => {
    const { node, schema, rowsRead } = connect();
    for (const name of 'abc') await firstSave(node, name, {});
    await node.prepareEntries(TIMEOUT_MS);
    await operator.query(`alter table ${schema}.workers set (autovacuum_enabled = false);
      insert into ${schema}.workers (cluster, name, type, groups, revision, fence, node, registration, format)
      select 'shop', 'old-' || n, 'Cart', '[]', 0, 1, 'a', 'r', 1 from generate_series(1, 1000) as n`);
    for (let revision = 2; revision < 10; revision++) {
      const saves = Array.from('abc', (name) => entrySave(name, revision, { written: [entryOf(revision)] }));
      expect(await rowsRead('workers', () => node.save(saves, TIMEOUT_MS))).toBeLessThan(20);
    }
  });

  it('saves a batch through a view of a renamed table', async () => {
    const { node, schema } = connect();
    for (const name of 'ab') await firstSave(node, name, {});
    await operator.query(`alter table ${schema}.workers rename to renamed;
      create view ${schema}.workers as table ${schema}.renamed`);
    const saves = Array.from('ab', (name) => ({ name, fence: 1, node: 'a', revision: 2, state: encoded(2) }));
    expect(await node.save(saves, TIMEOUT_MS)).toEqual([{ isDone: true }, { isDone: true }]);
  });

  it.each([1, 3])(
    'reads only the entries that it needs from a table that was analyzed while tiny (batch of %i)',
    async (count) => {
      const { node, schema, rowsRead } = connect();
      const names = Array.from({ length: count }, (_, at) => `room-${at}`);
      let revision = 3;
      const change = () => {
        const id = ++revision;
        return node.save(
          names.map((name) => entrySave(name, id, { written: [entryOf(id)], deleted: [id - 1] })),
          TIMEOUT_MS,
        );
      };
      for (const name of names) await firstSave(node, name, {});
      for (const name of names) await expectEntries(node, name, 2);
      const entries = `${schema}.workers_entries`;
      await operator.query(`alter table ${entries} set (autovacuum_enabled = false); analyze ${entries}`);
      // PostgreSQL settles on a plan after five executions.
      for (let times = 0; times < 8; times++) await change();
      await operator.query(
        `insert into ${entries} select 'shop', 'room-0', id, 'lines', null, '1' from generate_series(100, 30000) as id`,
      );

      expect(await rowsRead('workers_entries', change)).toBeLessThan(20);
      const page = { name: 'room-0', fence: 1, node: 'a', ifRevision: revision, limit: 500 };
      expect(await rowsRead('workers_entries', () => node.entries(page, TIMEOUT_MS))).toBeLessThan(1_000);
    },
  );

  it.each([1, 3])('plans the check of %i saves again once the entries table has grown', async (count) => {
    const { node, schema, rowsRead } = connect();
    const names = Array.from({ length: count }, (_, at) => `room-${at}`);
    let revision = 3;
    const save = async (ifEntry: number) => {
      revision++;
      const saves = names.map((name) => Object.assign(entrySave(name, revision, {}), { ifEntry }));
      expect(await node.save(saves, TIMEOUT_MS)).toEqual(names.map(() => ({ isDone: true })));
    };
    for (const name of names) await firstSave(node, name, {});
    for (const name of names) await expectEntries(node, name, 2);
    const entries = `${schema}.workers_entries`;
    await operator.query(`alter table ${entries} set (autovacuum_enabled = false); analyze ${entries}`);
    for (let times = 0; times < 30; times++) await save(2);
    await operator.query(
      `insert into ${entries} select cluster, name, id, 'lines', null, '1' from ${schema}.workers, generate_series(100, 5000) as id`,
    );

    await expect
      .poll(() => rowsRead('workers_entries', () => save(5_000)), { interval: 10 })
      .toBeLessThan(20);
  });

  it.each([1, 3])(
    'prepares a batch of %i saves, and plans it again once the table has grown',
    async (count) => {
      const { node, schema, pool, rowsRead } = connect();
      const names = Array.from({ length: count }, (_, at) => `cart-${at}`);
      let revision = 0;
      const save = async () => {
        const request = { fence: 1, node: 'a', revision: ++revision, state: encoded(1) };
        const results = await node.save(
          names.map((name) => Object.assign({ name }, request)),
          TIMEOUT_MS,
        );
        expect(results).toEqual(names.map(() => ({ isDone: true })));
      };
      await node.claim(
        names.map((name) => firstClaim(name)),
        TIMEOUT_MS,
      );
      const workers = `${schema}.workers`;
      await operator.query(`alter table ${workers} set (autovacuum_enabled = false); analyze ${workers}`);
      for (let times = 0; times < 30; times++) await save();
      const { rows } = await pool.query(
        `select from pg_prepared_statements where statement like '%saved_at = now()%'`,
      );
      expect(rows).not.toEqual([]);
      await operator.query(`insert into ${workers} (cluster, name, type, groups, revision, fence, node, registration, format)
      select 'shop', 'old-' || n, 'Cart', '[]', 0, 1, 'a', 'r', 1 from generate_series(1, 20000) as n`);

      await vi.waitFor(async () => expect(await rowsRead('workers', save)).toBeLessThan(50), {
        timeout: TIMEOUT_MS,
        interval: 10,
      });
    },
  );

  it.each([1, 2])("doesn't store an unchanged state again (batch of %i)", async (count) => {
    const { node, schema } = connect();
    const names = Array.from({ length: count }, (_, at) => `cart-${at}`);
    const text = Array.from({ length: 2_000 }, (_, at) => Math.sin(at)).join();
    const save = (revision: number, state: object, base?: SaveRequest['base']) =>
      node.save(
        names.map((name) => ({ name, fence: 1, node: 'a', revision, state: encoded(state), base })),
        TIMEOUT_MS,
      );
    await node.claim(
      names.map((name) => firstClaim(name)),
      TIMEOUT_MS,
    );
    const [saved] = await save(1, { text });
    const toast = await operator.query<{ name: string }>(
      `select reltoastrelid::regclass as name from pg_class where oid = $1::regclass`,
      [`${schema}.workers`],
    );
    const chunks = async () =>
      (await operator.query(`select distinct chunk_id from ${toast.rows[0]!.name} order by 1`)).rows;
    const before = await chunks();
    expect(before).toHaveLength(count);

    const base = { revision: 1, digests: saved!.isDone ? saved!.digests : undefined };
    await save(2, { text, ...stateWithReminder(new Date(5)) }, base);

    expect(await dueNames(node, 5)).toEqual(names);
    expect(await chunks()).toEqual(before);
  });
});
