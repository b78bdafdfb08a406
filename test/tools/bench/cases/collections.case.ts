import { readFileSync } from 'node:fs';
import { Client } from 'pg';
import { DatabaseServer } from '../../../e2e/stores/support/database-server.js';
import type { CollectionType } from '../apps/collection-operations.js';
import type { LoopDelay } from '../apps/loop-delay.js';
import type { BenchCase, CaseBench, Plan } from '../harness/bench-case.interface.js';
import { BenchSwarm, type NodeSpec } from '../harness/bench-swarm.js';
import { processorTimePerCall } from './processor-time.js';

const SAMPLE_MS = 500;
const WARM_UP = 3;
const BATCH = 64;
/** The number of entries in each size of state. */
const SIZES = { tiny: 1, '1 MB': 2_000, '50 MB': 100_000 };
const CALLER = 2;

export const collectionsCase: BenchCase = {
  id: 'collections',
  title: 'workers with a SwarmMap',
  run: async (bench) => {
    await changes(bench, 'replicated collection', {});
    await bench.measure([transfer(bench, 'move', {}), transfer(bench, 'failover', {})], 0);
    const server = await DatabaseServer.postgres();
    const node = { env: { DATABASE: String(server.port) } };
    try {
      await changes(bench, 'stored collection', node);
      await databaseCosts(bench, server.port, node);
      await bench.measure([transfer(bench, 'start from PostgreSQL', node)], 0);
    } finally {
      await server.end();
    }
  },
};

function withSwarm<T>(bench: CaseBench, node: NodeSpec, use: (swarm: BenchSwarm) => Promise<T>): Promise<T> {
  return BenchSwarm.with([node, node, { ...node, hosting: false }], bench.execArgv, use);
}

function changes(bench: CaseBench, type: CollectionType, node: NodeSpec): Promise<void> {
  return withSwarm(bench, node, async (swarm) => {
    const caller = swarm.node(CALLER);
    const titleOf = (size: string): string => `CPU of all nodes to change one entry, ${type}, ${size}`;
    for (const [size, entries] of Object.entries(SIZES))
      await caller.ask('registerFilled', type, `${size}-`, 1, entries);
    const plans = Object.keys(SIZES).map((size): Plan => ({
      rows: [{ title: titleOf(size), unit: 'µs', ...(size !== 'tiny' && { beside: titleOf('tiny') }) }],
      sample: async () => [
        await processorTimePerCall(swarm, () => caller.ask('addFor', `${size}-`, 1, 1, 1, SAMPLE_MS)),
      ],
    }));
    if (type === 'replicated collection') {
      await caller.ask('registerFilled', type, 'iterated-', 1, 10_000);
      plans.push({
        rows: [{ title: 'iterate over 10 k values', unit: 'ms' }],
        sample: async () => [await caller.ask<number>('iterate', 'iterated-0')],
      });
    }
    await bench.measure(plans, WARM_UP);
  });
}

/** Measures the work that saves cause in PostgreSQL. */
async function databaseCosts(bench: CaseBench, port: number, node: NodeSpec): Promise<void> {
  const client = new Client({ host: '127.0.0.1', port, user: 'postgres', database: 'postgres' });
  await client.connect();
  const walBytes = async (): Promise<number> =>
    Number(
      (await client.query<{ bytes: string }>("select pg_current_wal_lsn() - '0/0' as bytes")).rows[0]!.bytes,
    );
  const processorTimes = async (): Promise<Map<number, number>> => {
    const { rows } = await client.query<{ pid: number }>(
      "select pid from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()",
    );
    return new Map(
      rows.map(({ pid }) => [pid, parseInt(readFileSync(`/proc/${pid}/schedstat`, 'latin1')) / 1_000]),
    );
  };
  try {
    await BenchSwarm.with([node, { ...node, hosting: false }], bench.execArgv, async (swarm) => {
      const caller = swarm.node(1);
      await caller.ask('registerFilled', 'stored collection', 'entries-', BATCH, SIZES['1 MB']);
      await caller.ask('registerKept', 'store', 'plain-', BATCH, 0, BATCH);
      const wal: Plan = {
        rows: [
          { title: 'PostgreSQL WAL to change one entry in 1 MB', unit: 'B', note: 'between checkpoints' },
        ],
        sample: async () => {
          const before = await walBytes();
          const calls = await caller.ask<number>('addFor', 'entries-', 1, 1, 1, SAMPLE_MS);
          return [((await walBytes()) - before) / calls];
        },
      };
      const titleOf = (what: string): string => `PostgreSQL CPU per save, ${BATCH} in flight, ${what}`;
      const batch = (prefix: string, title: string, beside?: string): Plan => ({
        rows: [{ title, unit: 'µs', ...(beside !== undefined && { beside }) }],
        sample: async () => {
          const before = await processorTimes();
          const calls = await caller.ask<number>('addFor', prefix, BATCH, 1, BATCH, 2 * SAMPLE_MS);
          const used = [...(await processorTimes())].map(([pid, time]) => time - (before.get(pid) ?? 0));
          return [used.reduce((sum, time) => sum + time) / calls];
        },
      });
      const plain = titleOf('tiny plain states');
      await bench.measure(
        [wal, batch('plain-', plain), batch('entries-', titleOf('one entry in 1 MB'), plain)],
        WARM_UP,
      );
    });
  } finally {
    await client.end();
  }
}

/** Measures how a worker of 50 MB gets to the other host. */
function transfer(
  bench: CaseBench,
  how: 'move' | 'failover' | 'start from PostgreSQL',
  node: NodeSpec,
): Plan {
  const type: CollectionType =
    how === 'start from PostgreSQL' ? 'stored collection' : 'replicated collection';
  return {
    rows: [
      { title: `${how} of 50 MB: longest tick`, unit: 'ms', note: 'without waits for a processor' },
      { title: `${how} of 50 MB: CPU of the new host`, unit: 'ms' },
    ],
    sample: () =>
      withSwarm(bench, node, async (swarm) => {
        const caller = swarm.node(CALLER);
        const address = await caller.ask<string>('registerFilled', type, 'large-', 1, SIZES['50 MB']);
        const [source, target] =
          swarm.node(0).address === address ? [swarm.node(0), swarm.node(1)] : [swarm.node(1), swarm.node(0)];
        const metered = how === 'move' ? [target, source] : [target];
        await Promise.all(metered.map((host) => host.ask('startMeter')));
        if (how === 'move') await source.ask('drain');
        else source.kill();
        await caller.ask('reachAll', 'large-', 1, 1);
        const delays = await Promise.all(metered.map((host) => host.ask<LoopDelay>('stopMeter')));
        return [Math.max(...delays.map(({ ownMaxMs }) => ownMaxMs)), delays[0]!.cpu * delays[0]!.tookMs];
      }),
  };
}
