// Increments counters in a SQLite file until it's killed, reporting each acknowledged change to the parent
// process.
// Arguments: the file, followed by the worker names.
import process from 'node:process';
import { NodeRuntime } from '../../../../build/modules/common/runtime/node-runtime.js';
import { sqliteStore } from '../../../../build/modules/stores/sqlite/sqlite-store.js';
import { WorkerStore } from '../../../../build/modules/stores/index.js';
import { openSqlite } from './open-sqlite.mjs';

const [file, ...names] = process.argv.slice(2);
const store = new WorkerStore(
  sqliteStore(await openSqlite(file), { acceptDataLoss: true }),
  'shop',
  new NodeRuntime(),
);
const claims = names.map((name) => {
  const insert = { registration: name, type: 'Counter', args: null, groups: [] };
  return { name, fence: 1, node: 'a', insert };
});
const claimed = await store.claim(claims, 60_000);
await Promise.all(
  claimed.map(async ({ worker }) => {
    // An integer up to 127 encodes as a single byte with the same value.
    for (let revision = worker.revision + 1; ; revision += 1) {
      const state = Uint8Array.of(revision % 128);
      const [saved] = await store.save([{ name: worker.name, fence: 1, node: 'a', revision, state }], 60_000);
      if (!saved.isDone) throw new Error(`${worker.name} was refused`);
      process.send([worker.name, revision]);
      // Yield so that the other workers can write.
      await new Promise((resolve) => {
        setImmediate(resolve);
      });
    }
  }),
);
