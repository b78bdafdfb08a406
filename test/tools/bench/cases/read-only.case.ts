import type { BenchCase, Plan, RowHead } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import { processorTimePerCall } from './processor-time.js';

const STATE_BYTES = 1_000_000;
const IN_FLIGHT = 64;
const SAMPLE_MS = 300;
const WARM_UP = 5;
const BASELINE = 'read-only call beside no data';
const CHANGE_BASELINE = 'change beside no data';

export const readOnlyCase: BenchCase = {
  id: 'read-only',
  title: `total CPU time of 3 processes per call beside a large replicated state, ${IN_FLIGHT} in flight`,
  run: (bench) =>
    BenchSwarm.with([{}, {}, { hosting: false }], bench.execArgv, async (swarm) => {
      const plans = [
        await reading(swarm, 0, { title: BASELINE, unit: 'µs', note: 'the state is only a counter' }),
        await reading(swarm, STATE_BYTES, {
          title: 'read-only call beside 1 MB of state',
          unit: 'µs',
          beside: BASELINE,
        }),
        changing(swarm, 0, { title: CHANGE_BASELINE, unit: 'µs', note: 'one call in flight' }),
        changing(swarm, STATE_BYTES, {
          title: 'change beside 1 MB of state',
          unit: 'µs',
          beside: CHANGE_BASELINE,
        }),
      ];
      await bench.measure(plans, WARM_UP);
    }),
};

/** Returns the plan that changes the counter of the worker that `reading` registered. Each call saves a revision. */
function changing(swarm: BenchSwarm, bytes: number, row: RowHead): Plan {
  const add = (): Promise<number> => swarm.node(2).ask('addFor', `${bytes}-`, 1, 1, 1, SAMPLE_MS);
  return { rows: [row], sample: async () => [await processorTimePerCall(swarm, add)] };
}

/** Registers a worker with `bytes` of state, and returns the plan that reads from it. */
async function reading(swarm: BenchSwarm, bytes: number, row: RowHead): Promise<Plan> {
  const caller = swarm.node(2);
  const prefix = `${bytes}-`;
  await caller.ask('registerKept', 'backup', prefix, 1, bytes, 1);
  await swarm.all('noneLacksCopies');
  const read = (): Promise<number> => caller.ask('readFor', `${prefix}0`, IN_FLIGHT, SAMPLE_MS);
  return { rows: [row], sample: async () => [await processorTimePerCall(swarm, read)] };
}
