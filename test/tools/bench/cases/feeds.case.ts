import { DatabaseServer, whyNoServer } from '../../../e2e/stores/support/database-server.js';
import type { BenchCase, CaseBench, Plan, RowHead } from '../harness/bench-case.interface.js';
import { BenchProcess } from '../harness/bench-process.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

/** The number of subscribers in each process. */
const SUBSCRIBERS = [3_334, 3_333, 3_333];
const EVENTS = 1_024;
const IN_FLIGHT = 64;
const WARM_UP = 2;
const BASELINE = 'Redis pub/sub with an in-process fan-out';
const FEED: RowHead = { title: 'feed of a replicated worker', unit: '/s' };

export const feedCase: BenchCase = {
  id: 'feeds',
  title: `events per second that reach all of 10,000 subscribers on 3 nodes, ${IN_FLIGHT} publishes in flight`,
  run: (bench) =>
    BenchSwarm.with([{}, {}, {}], bench.execArgv, async (swarm) => {
      const host = await swarm.node(0).ask<string>('registerStreaming');
      await swarm.all('knows', 1);
      // Most requests arrive on a node other than the worker's host, so the publisher runs on such a node.
      const nodes = [...swarm.nodes].sort((a, b) => Number(a.address === host) - Number(b.address === host));
      const whyNoRedis = whyNoServer('redis');
      if (whyNoRedis === undefined)
        return besideRedis(bench, await fanOut(nodes, { ...FEED, beside: BASELINE }));
      const note = `the baseline was skipped: ${whyNoRedis}`;
      return bench.measure([await fanOut(nodes, { ...FEED, note })], WARM_UP);
    }),
};

async function besideRedis(bench: CaseBench, feed: Plan): Promise<void> {
  const server = await DatabaseServer.redis();
  const processes: BenchProcess[] = [];
  try {
    while (processes.length < SUBSCRIBERS.length)
      processes.push(
        await BenchProcess.start('redis-fan-out', { PORT: String(server.port) }, bench.execArgv),
      );
    const note = 'one Redis subscription and one RxJS Subject per process; no state is saved';
    await bench.measure([await fanOut(processes, { title: BASELINE, unit: '/s', note }), feed], WARM_UP);
  } finally {
    await Promise.all(processes.map((each) => each.end()));
    await server.end();
  }
}

/** Subscribes in every process, and returns the plan that publishes from the first process. */
async function fanOut(processes: readonly BenchProcess[], row: RowHead): Promise<Plan> {
  const all = (op: string, ...args: unknown[]): Promise<number[]> =>
    Promise.all(processes.map((each) => each.ask<number>(op, ...args)));
  await Promise.all(processes.map((each, index) => each.ask('subscribe', SUBSCRIBERS[index], IN_FLIGHT)));
  return {
    rows: [row],
    sample: async () => {
      await all('expectEvents', EVENTS);
      const [ends, began] = await Promise.all([
        all('lastEvent'),
        processes[0]!.ask<number>('publishEvents', EVENTS, IN_FLIGHT),
      ]);
      return [(EVENTS / (Math.max(...ends) - began)) * 1000];
    },
  };
}
