// What the SQLite store needs from its client.

/** An open database from `node:sqlite` (Node.js 22 or later) or `better-sqlite3`. */
export interface SqliteDatabase {
  exec(sql: string): unknown;
  // oxlint-disable-next-line typescript/no-explicit-any
  prepare(sql: string): { all(...values: any[]): unknown[]; run(...values: any[]): unknown };
}

export type SqliteStatement = ReturnType<SqliteDatabase['prepare']>;

export class IgnoredWriteError extends Error {
  constructor() {
    super('a trigger or an "on conflict ignore" clause skipped the write');
  }
}

/**
 * Throws if a write changed no rows. A trigger's `raise(ignore)` skips the write silently, and that must not
 * be acknowledged as saved.
 */
export function assertChanged(result: unknown): void {
  if (Number((result as { readonly changes?: unknown } | undefined)?.changes) === 0)
    throw new IgnoredWriteError();
}
