import type { INestApplicationContext, Type } from '@nestjs/common';
import { onTestFinished } from 'vitest';
import type * as current from '../../../lib/index.js';
import { openSqlite } from '../../e2e/stores/support/open-sqlite.mjs';
import { PATIENT } from '../../e2e/support/patience.js';
import { bootApp } from '../../support/boot-app.js';
import { type Build, loadBuild } from './stores.js';

/** Sets up a cluster of one node with a store, whose build can change with each restart. */
export async function restartsOf(classesOf: (library: typeof current, build: Build) => Type[]) {
  const database = await openSqlite(':memory:');
  let app: INestApplicationContext | undefined;
  onTestFinished(() => database.close());

  /** @param inBetween runs while no node does */
  async function restart(build: Build, inBetween?: () => void): Promise<current.SwarmRegistry> {
    await app?.close();
    inBetween?.();
    const { library, stores } = await loadBuild(build);
    const swarm = library.SwarmModule.forRoot({
      ...PATIENT,
      cluster: 'shop',
      discovery: [],
      store: stores.sqliteStore(database, { acceptDataLoss: true }),
    });
    app = await bootApp({ imports: [swarm], providers: classesOf(library, build) });
    return app.get(library.SwarmRegistry);
  }

  /** Copies one worker's row and entries, and returns a function that restores them. */
  function backUp(name: string): () => void {
    // The entries' table exists only once a collection has been saved.
    const found = database
      .prepare("select name from sqlite_master where name in ('swarm_workers', 'swarm_workers_entries')")
      .all() as Array<{ name: string }>;
    const tables = found.map((table) => table.name);
    for (const table of tables)
      database.exec(`create table copy_${name}_${table} as select * from ${table} where name = '${name}'`);
    return () => {
      for (const table of tables)
        database.exec(
          `delete from ${table} where name = '${name}'; insert into ${table} select * from copy_${name}_${table}`,
        );
    };
  }

  return { restart, backUp, database };
}
