import { DatabaseServer } from '../../../e2e/stores/support/database-server.js';
import { ReplicaSet } from '../../../e2e/stores/support/replica-set.js';
import type { BenchCase, CaseBench } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

const WORKERS = 64;
const STATE_BYTES = 200;
const SAMPLE_MS = 1_000;
const WARM_UP = 4;
/** The baseline's pool size. Each call gets a connection, so that the server can commit as many as possible together. */
const CONNECTIONS = 64;

export const otherStoresCase: BenchCase = {
  id: 'other-stores',
  title: 'workers with a MySQL, MariaDB, or MongoDB store',
  run: async (bench) => {
    for (const [name, start] of Object.entries(OTHER_DATABASES)) {
      const database = await start();
      try {
        await changes(bench, name, database.url);
      } finally {
        await database.end();
      }
    }
  },
};

export const OTHER_DATABASES = {
  MySQL: () => mysql('mysql'),
  MariaDB: () => mysql('mariadb'),
  MongoDB: () => ReplicaSet.start(),
};

async function mysql(program: 'mysql' | 'mariadb') {
  const server = await DatabaseServer.mysql(program);
  return { url: `mysql://app@${server.host}:${server.port}/app`, end: () => server.end() };
}

async function changes(bench: CaseBench, name: string, url: string): Promise<void> {
  const env = { STORE_URL: url };
  await BenchSwarm.with([{ env }, { hosting: false, env }], bench.execArgv, async (swarm) => {
    const caller = swarm.node(1);
    await caller.ask('makeBareRows', url, WORKERS, STATE_BYTES, CONNECTIONS);
    await caller.ask('registerKept', 'store', 'stored-', WORKERS, STATE_BYTES, WORKERS);
    const title = `${name}, 64 in flight: one update for each call`;
    await bench.measure(
      [
        {
          rows: [{ title, unit: '/s', note: `${WORKERS} rows, ${CONNECTIONS} connections` }],
          sample: async () => [await caller.ask<number>('updateBareRows', WORKERS, SAMPLE_MS)],
        },
        {
          rows: [{ title: `${name}, 64 in flight: calls that change workers`, unit: '/s', beside: title }],
          sample: async () => {
            const calls = await caller.ask<number>('addFor', 'stored-', WORKERS, 1, WORKERS, SAMPLE_MS);
            return [(calls / SAMPLE_MS) * 1000];
          },
        },
      ],
      WARM_UP,
    );
  });
}
