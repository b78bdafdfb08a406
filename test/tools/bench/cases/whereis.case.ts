import type { BenchCase, Plan } from '../harness/bench-case.interface.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

const SIZES = [10_000, 100_000];
const SAMPLE_MS = 300;
const WARM_UP = 1;
const IN_FLIGHT = 256;
const PREFIX = 'name-';

/** Measures lookups on a non-hosting node, so every registry row was received from another node. */
export const whereisCase: BenchCase = {
  id: 'whereis',
  title: 'whereis of names that run on another node',
  run: (bench) =>
    BenchSwarm.with([{}, { hosting: false }], bench.execArgv, async (swarm) => {
      let held = 0;
      for (const size of SIZES) {
        await swarm.node(0).ask('register', PREFIX, held, size - held, IN_FLIGHT);
        await swarm.node(1).ask('knows', size);
        held = size;
        const plans = [
          lookingUpInMap(swarm, size),
          lookingUp(swarm, size, false),
          lookingUp(swarm, size, true),
        ];
        await bench.measure(plans, WARM_UP);
      }
    }),
};

/** Returns the title of the baseline row, a plain `Map` lookup, which is the upper bound for `whereis`. */
function limitOf(size: number): string {
  return `get of a bare Map, ${size / 1000} k names`;
}

function lookingUpInMap(swarm: BenchSwarm, size: number): Plan {
  return {
    rows: [{ title: limitOf(size), unit: '/s', note: 'of names and objects, in the same process' }],
    sample: async () => [await swarm.node(1).ask<number>('mapRate', PREFIX, size, SAMPLE_MS)],
  };
}

function lookingUp(swarm: BenchSwarm, size: number, anew: boolean): Plan {
  return {
    rows: [
      {
        title: `whereis, ${size / 1000} k names${anew ? ', name put together for each' : ''}`,
        unit: '/s',
        ...(!anew && { beside: limitOf(size) }),
        note: anew
          ? 'with the time that putting it together takes'
          : 'the names are strings that the caller holds',
      },
    ],
    sample: async () => [await swarm.node(1).ask<number>('lookupRate', PREFIX, size, SAMPLE_MS, anew)],
  };
}
