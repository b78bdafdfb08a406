import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseServer } from '../../../e2e/stores/support/database-server.js';
import type { BenchCase, CaseBench, Plan } from '../harness/bench-case.interface.js';
import type { BenchProcess } from '../harness/bench-process.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import { OTHER_DATABASES } from './other-stores.case.js';

const WORKERS = 64;
const STATE_BYTES = 200;
const SAMPLE_MS = 500;
const WARM_UP = 4;

export const checkedReadsCase: BenchCase = {
  id: 'checked-reads',
  title: 'reads of stored workers, each confirmed by the database',
  run: async (bench) => {
    for (const [name, start] of Object.entries(DATABASES)) {
      const database = await start();
      try {
        await reads(bench, name, database.url);
      } finally {
        await database.end();
      }
    }
  },
};

const DATABASES = {
  async PostgreSQL() {
    const server = await DatabaseServer.postgres();
    return { url: `postgres://postgres@${server.host}:${server.port}/postgres`, end: () => server.end() };
  },
  ...OTHER_DATABASES,
  async Redis() {
    const server = await DatabaseServer.redis();
    return { url: `redis://${server.host}:${server.port}`, end: () => server.end() };
  },
  async SQLite() {
    const folder = mkdtempSync(join(tmpdir(), 'bench-'));
    return { url: `sqlite:${join(folder, 'states.db')}`, end: () => rmSync(folder, { recursive: true }) };
  },
};

async function reads(bench: CaseBench, name: string, url: string): Promise<void> {
  const env = { STORE_URL: url };
  await BenchSwarm.with([{ env }, { hosting: false, env }], bench.execArgv, async (swarm) => {
    const caller = swarm.node(1);
    await caller.ask('makeReadRows', url, WORKERS, STATE_BYTES);
    await caller.ask('registerKept', 'store', 'stored-', WORKERS, STATE_BYTES, WORKERS);
    await bench.measure(
      [1, 64].flatMap((width) => plans(caller, `${name}, ${width} in flight`, width)),
      WARM_UP,
    );
  });
}

function plans(caller: BenchProcess, prefix: string, width: number): Plan[] {
  const title = `${prefix}: one read for each call`;
  return [
    {
      rows: [{ title, unit: '/s' }],
      sample: async () => [await caller.ask<number>('readBareRows', width, SAMPLE_MS)],
    },
    {
      rows: [{ title: `${prefix}: calls that change nothing`, unit: '/s', beside: title }],
      sample: async () => {
        const calls = await caller.ask<number>('addFor', 'stored-', WORKERS, 0, width, SAMPLE_MS);
        return [(calls / SAMPLE_MS) * 1000];
      },
    },
  ];
}
