// Starts the databases that test applications use as stores.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { predates, type Release } from '../../released/released-build.js';
import { DatabaseServer, whyNoServer } from '../stores/support/database-server.js';
import { ReplicaSet } from '../stores/support/replica-set.js';

export type DatabaseKind = 'postgres' | 'redis' | 'sqlite' | 'mariadb' | 'mongodb';

/** The databases that are available on this machine, and for which every release since 0.2.0 has a store. */
export const databaseKinds: readonly DatabaseKind[] = [
  ...(['postgres', 'redis'] as const).filter((kind) => whyNoServer(kind) === undefined),
  'sqlite',
];

/** Also MongoDB, and MariaDB, which stands in for MySQL because it starts much faster. */
export const currentDatabaseKinds: readonly DatabaseKind[] = [
  ...databaseKinds,
  ...(['mariadb', 'mongodb'] as const).filter((kind) => whyNoServer(kind) === undefined),
];

/** Returns the available databases for which a release since 0.2.0 has a store. */
export function databaseKindsOf(release: Release): readonly DatabaseKind[] {
  return predates(release, '0.4.0') ? databaseKinds : currentDatabaseKinds;
}

/** Starts a database server that stops when the test finishes. */
export async function startServer(
  kind: Exclude<DatabaseKind, 'sqlite' | 'mongodb'>,
): Promise<DatabaseServer> {
  const server = await (kind === 'mariadb' ? DatabaseServer.mysql(kind) : DatabaseServer[kind]());
  onTestFinished(() => server.end());
  return server;
}

/** Creates a database for the current test, and returns its value for the DATABASE variable. */
export async function startDatabase(kind: DatabaseKind): Promise<string> {
  if (kind === 'mongodb') {
    const set = await ReplicaSet.start();
    onTestFinished(() => set.end());
    return set.url;
  }
  if (kind === 'mariadb') return `mysql://app@127.0.0.1:${(await startServer(kind)).port}/app`;
  if (kind !== 'sqlite') return `${kind}:${(await startServer(kind)).port}`;
  const folder = mkdtempSync(join(tmpdir(), 'sqlite-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return `sqlite:${join(folder, 'states.db')}`;
}
