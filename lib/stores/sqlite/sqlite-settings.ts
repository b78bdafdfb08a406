// Sets the pragmas that the SQLite store needs on its connection, and reads the settings that it can't safely change.
import { type LossRisk, settingRisk } from '../backend/durability-check.js';
import type { SqliteDatabase } from './sqlite-client.js';

/** In earlier versions, a checkpoint can drop the commits of another connection. */
const FIRST_SAFE_WAL = '3.51.3';

/**
 * A busy timeout would block the event loop, whereas the store retries without blocking. With a rollback journal, only `extra` syncs the
 * journal's deletion, which is the commit.
 */
export function setPragmas(client: SqliteDatabase): void {
  client.exec('pragma busy_timeout = 0; pragma synchronous = extra');
}

/** The store leaves the journal mode alone, because a file can leave WAL mode only while no other process has it open. */
export function lossRisks(client: SqliteDatabase): LossRisk[] {
  if (fileOf(client) === '') return [{ cause: 'the database has no file', remedy: 'open it with a path' }];
  const mode = journalModeOf(client);
  if (mode === 'off' || mode === 'memory') return [settingRisk('journal_mode', mode, 'delete')];
  const version = textOf(client, 'select sqlite_version() as version', 'version');
  if (mode !== 'wal' || version.localeCompare(FIRST_SAFE_WAL, 'en', { numeric: true }) >= 0) return [];
  return [
    {
      cause: `WAL mode has a bug in version ${version}`,
      remedy: `upgrade to SQLite ${FIRST_SAFE_WAL} or later, or stop all nodes and set journal_mode to delete`,
    },
  ];
}

/** Returns an empty string for a temporary database, or one in memory. */
export function fileOf(client: SqliteDatabase): string {
  return textOf(client, 'pragma database_list', 'file');
}

export function journalModeOf(client: SqliteDatabase): string {
  return textOf(client, 'pragma journal_mode', 'journal_mode');
}

function textOf(client: SqliteDatabase, sql: string, column: string): string {
  const [row] = client.prepare(sql).all() as Array<Record<string, string | undefined>>;
  return row?.[column] ?? '';
}
