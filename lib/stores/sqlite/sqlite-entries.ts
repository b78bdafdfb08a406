// The SQLite table for the entries of collections. It has no foreign key, because SQLite enforces those only on connections that
// ask for it, so the store deletes a worker's entries itself.
import {
  assertChanged,
  IgnoredWriteError,
  type SqliteDatabase,
  type SqliteStatement,
} from './sqlite-client.js';
import {
  type EntryChanges,
  type EntryCheck,
  type EntryPage,
  type EntryPageRequest,
  orderedPageOf,
  type StoreEntry,
} from '../backend/store-backend.js';

export function entriesTableText(table: string): string {
  return `create table if not exists ${table} (
  cluster text not null,
  name text not null,
  id integer not null,
  field text not null,
  key text,
  value text,
  primary key (cluster, name, id)
)`;
}

export class SqliteEntries {
  private readonly statements: Record<'write' | 'delete' | 'clear' | 'has' | 'page', SqliteStatement>;

  /** Creates the table if it's missing. */
  constructor(client: SqliteDatabase, table: string) {
    client.exec(entriesTableText(table));
    const where = 'where cluster = ? and name = ?';
    this.statements = {
      write:
        client.prepare(`insert into ${table} (cluster, name, id, field, key, value) values (?, ?, ?, ?, ?, ?)
        on conflict (cluster, name, id) do update set field = excluded.field, key = excluded.key, value = excluded.value`),
      delete: client.prepare(`delete from ${table} ${where} and id = ?`),
      clear: client.prepare(`delete from ${table} ${where}`),
      has: client.prepare(`select 1 from ${table} ${where} and id between ? and ? limit 1`),
      // The casts have the same reasons as in the workers table.
      page: client.prepare(`select cast(id as real) as id, field, cast(key as text) as key,
        coalesce(cast(value as text), 'null') as value from ${table} as entry ${where} and entry.id > ? order by entry.id limit ?`),
    };
  }

  /** Must run in the transaction that saves the worker's row. */
  change(cluster: string, name: string, { replacesAll, written, deleted }: EntryChanges): void {
    const { statements } = this;
    if (replacesAll) {
      this.clear(cluster, name);
      this.assertGone(cluster, name, 0, Number.MAX_SAFE_INTEGER);
    }
    for (const id of deleted) {
      statements.delete.run(cluster, name, id);
      this.assertGone(cluster, name, id, id);
    }
    for (const { id, field, key, value } of written)
      assertChanged(statements.write.run(cluster, name, id, field, key, value));
  }

  clear(cluster: string, name: string): void {
    this.statements.clear.run(cluster, name);
  }

  has(cluster: string, { name, ifEntry }: EntryCheck): boolean {
    return this.statements.has.all(cluster, name, ifEntry, ifEntry).length > 0;
  }

  page(cluster: string, { name, cursor, limit }: EntryPageRequest): EntryPage {
    const entries = this.statements.page.all(cluster, name, Number(cursor ?? -1), limit);
    return orderedPageOf(entries as StoreEntry[], limit);
  }

  /** Like `assertChanged`, for a deletion, which also changes nothing if the entry was never stored. */
  private assertGone(cluster: string, name: string, firstId: number, lastId: number): void {
    if (this.statements.has.all(cluster, name, firstId, lastId).length > 0) throw new IgnoredWriteError();
  }
}
