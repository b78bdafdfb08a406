// In WAL mode, SQLite keeps committing to a file that has been deleted or replaced, and those changes are gone after a restart.
// This is the check that it makes in the other journal modes.
import { existsSync, statSync } from 'node:fs';
import type { SqliteDatabase } from './sqlite-client.js';

/** Returns a function that throws if the database's path no longer leads to its current file. */
export function fileCheckOf(client: SqliteDatabase): () => void {
  const [main] = client.prepare('pragma database_list').all() as Array<{ readonly file?: string }>;
  const file = main?.file;
  // The database may be in memory or on a server. Node.js's permission model hides files from `node:fs`, but not from SQLite.
  if (!file || process.permission?.has('fs.read', file) === false || !existsSync(file)) return () => {};
  const inode = (): number | undefined => statSync(file, { throwIfNoEntry: false })?.ino;
  const opened = inode();
  return () => {
    if (inode() !== opened)
      throw new Error('its file was deleted, moved, or replaced; stop all nodes, and restore it');
  };
}
