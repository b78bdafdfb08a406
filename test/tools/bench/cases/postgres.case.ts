import { DatabaseServer } from '../../../e2e/stores/support/database-server.js';
import type { KeptType } from '../apps/kept-operations.js';
import type { BenchCase, CaseBench, Plan } from '../harness/bench-case.interface.js';
import type { BenchProcess } from '../harness/bench-process.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

const WORKERS = 64;
const IN_FLIGHT = [1, 8, 64, 256];
/** The number of workers that one sample creates and wakes, by the number of calls in flight. */
const SLEEPERS = [
  [1, 400],
  [64, 2_000],
] as const;
const STATE_BYTES = 200;
const SAMPLE_MS = 1_000;
const WARM_UP = 6;
/** The pool size. It's the `pg` default, and enough to saturate two cores. */
const CONNECTIONS = 10;
const OF_DEAD_NODE = 10_000;
const CALLING = 512;
/** The number of workers that are registered, called, and unregistered as a warm-up. */
const EARLIER = 9_000;

export const storeCase: BenchCase = {
  id: 'postgres',
  title: 'workers with a PostgreSQL store',
  run: async (bench) => {
    const server = await DatabaseServer.postgres();
    try {
      await changes(bench, String(server.port));
      await bench.measure(
        (['moves', 'backup', 'store'] as const).map((type) => failover(type, server.port, bench.execArgv)),
        0,
      );
    } finally {
      await server.end();
    }
  },
};

/** Compares calls to stored workers with an application that updates rows directly. */
async function changes(bench: CaseBench, port: string): Promise<void> {
  const env = { DATABASE: port };
  await BenchSwarm.with([{ env }, { hosting: false, env }], bench.execArgv, async (swarm) => {
    const caller = swarm.node(1);
    await caller.ask('makeRows', WORKERS, STATE_BYTES, CONNECTIONS);
    await caller.ask('registerKept', 'store', 'stored-', WORKERS, STATE_BYTES, WORKERS);
    await bench.measure(
      IN_FLIGHT.flatMap((width) => changing(caller, width)),
      WARM_UP,
    );
    await bench.measure(
      SLEEPERS.map(([width, count]) => sleeping(caller, width, count)),
      1,
    );
  });
}

function sleeping(caller: BenchProcess, width: number, count: number): Plan {
  let samples = 0;
  return {
    rows: ['create a stored worker', 'wake a sleeping worker'].map((what) => ({
      title: `${width} in flight: calls that ${what}`,
      unit: '/s',
      note: 'each call also changes the state',
    })),
    sample: async () => {
      const prefix = `sleeper-${width}-${samples++}-`;
      const addToAll = async (): Promise<number> => {
        const rate = await caller.ask<number>('addToSleeping', prefix, count, width);
        await caller.ask('allAsleep', prefix);
        return rate;
      };
      return [await addToAll(), await addToAll()];
    },
  };
}

function changing(caller: BenchProcess, width: number): Plan[] {
  const note = `${WORKERS} rows, ${CONNECTIONS} connections`;
  const title = `${width} in flight: one update for each call`;
  return [
    {
      rows: [
        { title: `${width} in flight: select for update, update and commit for each call`, unit: '/s', note },
      ],
      sample: async () => [await caller.ask<number>('changeRows', WORKERS, width, SAMPLE_MS)],
    },
    {
      rows: [{ title, unit: '/s', note }],
      sample: async () => [await caller.ask<number>('updateRows', WORKERS, width, SAMPLE_MS)],
    },
    {
      rows: [{ title: `${width} in flight: calls that change workers`, unit: '/s', beside: title }],
      sample: async () => {
        const calls = await caller.ask<number>('addFor', 'stored-', WORKERS, 1, width, SAMPLE_MS);
        return [(calls / SAMPLE_MS) * 1000];
      },
    },
  ];
}

/**
 * Measures the time from SIGKILL until all of the node's workers have replied to a call that changes their
 * state.
 */
function failover(type: KeptType, port: number, execArgv: readonly string[]): Plan {
  const title = (of: KeptType): string =>
    `10 k workers with durability '${of}' answer after SIGKILL of their node`;
  return {
    rows: [{ title: title(type), unit: 'ms', ...(type !== 'moves' && { beside: title('moves') }) }],
    sample: () => {
      const node = { env: { DATABASE: String(port) } };
      return BenchSwarm.with([node, node, node], execArgv, async (swarm) => {
        const [survivor, victim] = [swarm.node(0), swarm.node(2)];
        await survivor.ask('warmUp', type, EARLIER, STATE_BYTES, CALLING);
        await survivor.ask('registerKeptOn', victim.address, type, OF_DEAD_NODE, STATE_BYTES, CALLING);
        await survivor.ask('reachKept', CALLING);
        const killed = performance.now();
        victim.kill();
        await survivor.ask('reachKept', CALLING);
        return [performance.now() - killed];
      });
    },
  };
}
