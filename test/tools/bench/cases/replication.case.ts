import type { BenchCase, CaseBench, Plan } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import { copyMemory } from './copy-memory.js';
import { keptLoopDelays } from './kept-loop-delays.js';
import { processorTimePerCall } from './processor-time.js';

const SAMPLE_MS = 300;
const WARM_UP = 5;
const IN_FLIGHT = 64;
const WORKERS = 64;
/** The state sizes to measure. With `add: 0`, calls leave the state unchanged. */
const STATES = [
  { label: '200 B', bytes: 200, add: 1 },
  { label: '200 B, not changed', bytes: 200, add: 0 },
  { label: '4 KiB', bytes: 4 * 1024, add: 1 },
];

export const keptStateCase: BenchCase = {
  id: 'replication',
  title: `total CPU time of 3 processes per call to a stateful worker, ${IN_FLIGHT} in flight`,
  run: async (bench) => {
    await processorTimes(bench);
    await bench.measure([...keptLoopDelays(bench.execArgv), copyMemory(bench.execArgv)], 0);
  },
};

async function processorTimes(bench: CaseBench): Promise<void> {
  await BenchSwarm.with([{}, {}, { hosting: false }], bench.execArgv, async (swarm) => {
    for (const { label, bytes } of STATES) {
      for (const type of ['backup', 'moves'])
        await swarm.node(2).ask('registerKept', type, `${type}, ${label}-`, WORKERS, bytes, IN_FLIGHT);
    }
    await expectCopies(swarm, STATES.length * WORKERS);
    await bench.measure([...plansOf(swarm), throughput(swarm, IN_FLIGHT), throughput(swarm, 1)], WARM_UP);
  });
}

function plansOf(swarm: BenchSwarm): Plan[] {
  return STATES.flatMap(({ label, add }) =>
    [1, WORKERS].flatMap((workers): Plan[] => {
      const what = `${label}, ${workers === 1 ? '1 worker' : `${workers} workers`}`;
      const moves = `state that only moves, ${what}`;
      const plan = (type: string, title: string, beside?: string): Plan => ({
        rows: [{ title, unit: 'µs', ...(beside !== undefined && { beside }) }],
        sample: async () => [
          await processorTimePerCall(swarm, () =>
            swarm.node(2).ask('addFor', `${type}, ${label}-`, workers, add, IN_FLIGHT, SAMPLE_MS),
          ),
        ],
      });
      return [plan('moves', moves), plan('backup', `state that others hold, ${what}`, moves)];
    }),
  );
}

function throughput(swarm: BenchSwarm, width: number): Plan {
  return {
    rows: [{ title: `calls that change 200 B of replicated state, ${width} in flight`, unit: '/s' }],
    sample: async () => {
      const calls = await swarm.node(2).ask<number>('addFor', 'backup, 200 B-', WORKERS, 1, width, SAMPLE_MS);
      return [(calls / SAMPLE_MS) * 1000];
    },
  };
}

/** Throws unless every worker has a replica, because the case measures the cost of replication. */
async function expectCopies(swarm: BenchSwarm, workers: number): Promise<void> {
  const held = (await swarm.all<number>('copiesHeld')).reduce((sum, copies) => sum + copies, 0);
  if (held < workers) throw new Error(`only ${held} of ${workers} workers have a replica`);
}
