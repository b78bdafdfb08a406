// Opens a SQLite file with node:sqlite if it's available, or else with libsql, which has better-sqlite3's API
// but installs without a compiler.

export async function openSqlite(file) {
  // Import through variables, because either module may be missing, and the Node.js 20 types don't include
  // node:sqlite.
  const [builtIn, installed] = ['node:sqlite', 'libsql'];
  const { DatabaseSync } = await import(builtIn).catch(() => ({}));
  const Database = DatabaseSync ?? (await import(installed)).default;
  const database = new Database(file);
  database.exec('pragma busy_timeout = 5000');
  try {
    database.exec('pragma journal_mode = wal');
  } catch {
    // If another process is switching the same new file, SQLite ignores the timeout. Wait for that process.
    database.exec('begin immediate; commit; pragma journal_mode = wal');
  }
  database.exec('pragma synchronous = full; pragma busy_timeout = 0');
  return database;
}
