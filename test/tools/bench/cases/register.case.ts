import type { BenchCase, Plan } from '../harness/bench-case.interface.js';
import { BenchProcess } from '../harness/bench-process.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

const IN_FLIGHT = 64;
/** Warm-up samples for the JIT compiler. Sequential registrations need the most. */
const WARM_UP = { one: 8, many: 3 };
/** Names per sample. */
const ONE_BY_ONE = 1_500;
const AT_ONCE = 10_000;
/** The minimum size of the registry while `unregister` is measured. */
const HELD = 50_000;
/** The title of the baseline row, which is the upper bound for sequential registrations. */
const LIMIT = 'bare node:net, the messages of a registration, 1 in flight';

/** Registers workers from one of three nodes, so a third of them are local. */
export const registerCase: BenchCase = {
  id: 'register',
  title: 'register and unregister from one of 3 nodes, with workers spread over all of them',
  run: (bench) =>
    BenchSwarm.with([{}, {}, {}], bench.execArgv, async (swarm) => {
      const bare = await bareProcesses(bench.execArgv);
      try {
        const one = registering(swarm, 'one-', ONE_BY_ONE, 1, LIMIT);
        await bench.measure([onlyTheMessages(bare[2], ONE_BY_ONE), one], WARM_UP.one);
      } finally {
        await Promise.all(bare.map((process) => process.end()));
      }
      await bench.measure([registering(swarm, 'many-', AT_ONCE, IN_FLIGHT)], WARM_UP.many);
      await bench.measure([unregistering(swarm, ONE_BY_ONE, 1)], WARM_UP.one);
      await bench.measure([unregistering(swarm, AT_ONCE, IN_FLIGHT)], WARM_UP.many);
    }),
};

/** Starts three baseline processes, each of which connects to the earlier ones. */
async function bareProcesses(
  execArgv: readonly string[],
): Promise<[BenchProcess, BenchProcess, BenchProcess]> {
  const start = (...before: BenchProcess[]): Promise<BenchProcess> => {
    const PORTS = before.map(({ address }) => address).join(',');
    return BenchProcess.start('registration-messages', { PORTS }, execArgv);
  };
  const first = await start();
  const second = await start(first);
  return [first, second, await start(first, second)];
}

function onlyTheMessages(asker: BenchProcess, count: number): Plan {
  return {
    rows: [
      {
        title: LIMIT,
        unit: '/s',
        note: 'three processes that do nothing for it: its owner answers and tells the third, or is the asker and is answered by one that holds its row',
      },
    ],
    sample: async () => [(count / (await asker.ask<number>('register', count))) * 1000],
  };
}

function registering(swarm: BenchSwarm, prefix: string, count: number, width: number, beside?: string): Plan {
  let next = 0;
  return {
    rows: [
      {
        title: `register, ${width} in flight`,
        unit: '/s',
        note: `${count} new names per sample; those of earlier samples stay`,
        ...(beside !== undefined && { beside }),
      },
    ],
    sample: async () => {
      const ms = await swarm.node(0).ask<number>('register', prefix, next, count, width);
      next += count;
      return [(count / ms) * 1000];
    },
  };
}

function unregistering(swarm: BenchSwarm, count: number, width: number): Plan {
  return {
    rows: [
      {
        title: `unregister, ${width} in flight`,
        unit: '/s',
        note: `${count} names per sample, with ${HELD} or more others held; then registered again`,
      },
    ],
    sample: async () => {
      const node = swarm.node(0);
      const held = await node.ask<number>('count');
      const missing = HELD - held;
      if (missing > 0) await node.ask('register', 'held-', held, missing, IN_FLIGHT);
      const prefix = `gone-${width}-`;
      await node.ask('register', prefix, 0, count, IN_FLIGHT);
      const ms = await node.ask<number>('unregister', prefix, 0, count, width);
      return [(count / ms) * 1000];
    },
  };
}
