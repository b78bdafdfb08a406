import type { BenchCase, Plan } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';
import { lifetime } from './names-lifetime.js';

const NODES = 3;
const CALLED = 10;
const STATE_BYTES = 200;
const CALLING = 512;
/** The number of workers that are registered, called, and unregistered as a warm-up. */
const EARLIER = 3_000;
const SMALLER = 10_000;

export const failoverCase: BenchCase = {
  id: 'failover',
  title: 'failover: from SIGKILL of one of 3 nodes until every worker has replied to a call',
  run: async (bench) => {
    for (const names of [10_000, 100_000]) await bench.measure([lifetime(NODES, names, bench.execArgv)], 0);
    await bench.measure([called(SMALLER, bench.execArgv), called(50_000, bench.execArgv)], 0);
  },
};

/** Measures the time from SIGKILL until a few of the node's replicated workers have replied. */
function called(workers: number, execArgv: readonly string[]): Plan {
  const title = (count: number): string =>
    `called workers reply after SIGKILL of a node with ${count / 1000} k`;
  return {
    rows: [{ title: title(workers), unit: 'ms', ...(workers !== SMALLER && { beside: title(SMALLER) }) }],
    sample: () =>
      BenchSwarm.with([{}, {}, {}], execArgv, async (swarm) => {
        const [survivor, victim] = [swarm.node(0), swarm.node(2)];
        await survivor.ask('warmUp', 'backup', EARLIER, STATE_BYTES, CALLING);
        await survivor.ask('registerKeptOn', victim.address, 'backup', workers, STATE_BYTES, CALLING);
        await swarm.all('knows', workers);
        await swarm.all('noneLacksCopies');
        const killed = performance.now();
        victim.kill();
        await survivor.ask('reachLastKept', CALLED);
        return [performance.now() - killed];
      }),
  };
}
