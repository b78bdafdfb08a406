import type { BenchCase } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

const MiB = 1024 * 1024;
/** Just below the default payload limit. */
const BYTES = 60 * MiB;
const WARM_UP = 2;

export const largeBodyCase: BenchCase = {
  id: 'large-body',
  title: `small calls while the same node echoes a ${BYTES / MiB} MiB payload`,
  run: (bench) =>
    BenchSwarm.with([{}, {}], bench.execArgv, async (swarm) => {
      const [caller, host] = [swarm.node(0), swarm.node(1)];
      const large = await caller.ask<string>('registerOn', host.address, 'large-');
      const small = await caller.ask<string>('registerOn', host.address, 'small-');
      await bench.measure(
        [
          {
            rows: [{ title: 'median of the small calls', unit: 'ms' }],
            sample: async () => [await caller.ask<number>('besideLarge', large, small, BYTES)],
          },
        ],
        WARM_UP,
      );
    }),
};
