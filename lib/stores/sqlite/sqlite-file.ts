// In WAL mode, SQLite keeps committing to a file that has been deleted or replaced, and those changes are gone after a restart.
// This is the check that it makes in the other journal modes.
import { fstatSync, readdirSync, statSync } from 'node:fs';
import { attempt } from '../../common/errors/attempt.js';
import type { SqliteDatabase } from './sqlite-client.js';
import { fileOf, journalModeOf } from './sqlite-settings.js';

/** Returns a function that throws if the database's path no longer leads to its current file, or to its log. */
export function fileCheckOf(client: SqliteDatabase): () => void {
  const file = fileOf(client);
  const opened = inodeOf(file);
  // The database may be in memory or on a server.
  if (typeof opened !== 'number') return () => {};
  let ownLog: number | undefined;
  const lacksLog = (): boolean => {
    const log = inodeOf(`${file}-wal`) ?? ownLog;
    if (log === ownLog) return false;
    if (log === 'missing') return true;
    // A new log is our own after a switch of the journal mode. Otherwise, another process has created it.
    const open = openInodes();
    if (open.includes(opened) && !open.includes(log)) return true;
    ownLog = log;
    return false;
  };
  // Never reset, because the next process creates another log, which this one doesn't write to.
  let isLogLost = false;
  return () => {
    if ((inodeOf(file) ?? opened) !== opened)
      throw new Error('its file was deleted, moved, or replaced; stop all nodes, and restore it');
    // Don't rescue the log with a checkpoint. Beside other processes, that can corrupt the database.
    isLogLost ||= lacksLog() && opensLog(client) && lacksLog();
    if (isLogLost) throw new Error('its -wal file was deleted or moved; stop all nodes before you start any');
  };
}

/** Returns true in WAL mode. After a switch to that mode, it takes a read to create the log. */
function opensLog(client: SqliteDatabase): boolean {
  client.exec('pragma schema_version');
  return journalModeOf(client) === 'wal';
}

/** Returns the inodes of this process's open files, as far as the platform lists them. */
function openInodes(): Array<number | undefined> {
  const descriptors = attempt(() => readdirSync('/dev/fd')) ?? [];
  return descriptors.map((descriptor) => attempt(() => fstatSync(Number(descriptor)).ino));
}

/** Returns `undefined` if the path can't be checked. An open file still works after the process has dropped its privileges. */
function inodeOf(file: string): number | 'missing' | undefined {
  return attempt(() => statSync(file, { throwIfNoEntry: false })?.ino ?? 'missing');
}
