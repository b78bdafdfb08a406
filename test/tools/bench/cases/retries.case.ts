import type { BenchCase, Plan, RowHead } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import { processorTimePerCall } from './processor-time.js';

const STATE_BYTES = 200;
const IN_FLIGHT = 64;
const WORKERS = 64;
const SAMPLE_MS = 300;
const WARM_UP = 5;

export const retriesCase: BenchCase = {
  id: 'retries',
  title: `total CPU time of 3 processes per call that changes ${STATE_BYTES} B of replicated state, ${IN_FLIGHT} in flight`,
  run: (bench) =>
    BenchSwarm.with([{}, {}, { hosting: false }], bench.execArgv, async (swarm) => {
      for (const type of ['backup', 'retried'])
        await swarm.node(2).ask('registerKept', type, `${type}-`, WORKERS, STATE_BYTES, IN_FLIGHT);
      await swarm.all('noneLacksCopies');
      await bench.measure([...plansOf(swarm, 1), ...plansOf(swarm, WORKERS)], WARM_UP);
    }),
};

function plansOf(swarm: BenchSwarm, workers: number): Plan[] {
  const plan = (type: string, row: RowHead): Plan => {
    const add = (): Promise<number> =>
      swarm.node(2).ask('addFor', `${type}-`, workers, 1, IN_FLIGHT, SAMPLE_MS);
    return { rows: [row], sample: async () => [await processorTimePerCall(swarm, add)] };
  };
  const count = workers === 1 ? '1 worker' : `${workers} workers`;
  const baseline = `without retryCalls, ${count}`;
  return [
    plan('backup', { title: baseline, unit: 'µs' }),
    plan('retried', { title: `with retryCalls, ${count}`, unit: 'µs', beside: baseline }),
  ];
}
