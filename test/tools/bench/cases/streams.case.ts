import type { StreamHandler } from '../apps/streaming-operations.js';
import type { BenchCase, Plan } from '../harness/bench-case.interface.js';
import { BenchProcess } from '../harness/bench-process.js';
import { BenchSwarm } from '../harness/bench-swarm.js';

const ITEMS = 20_000;
const WARM_UP = 3;
const BASELINE = '@nestjs/microservices TCP, Observable';

export const streamCase: BenchCase = {
  id: 'streams',
  title: `items per second in a stream of ${ITEMS} items of 20 B from another process`,
  run: async (bench) => {
    const server = await BenchProcess.start('nest-server', {}, bench.execArgv);
    let client: BenchProcess | undefined;
    try {
      const nest = (client = await BenchProcess.start(
        'nest-client',
        { PORT: server.address },
        bench.execArgv,
      ));
      const baseline: Plan = {
        rows: [{ title: BASELINE, unit: '/s' }],
        sample: async () => [await nest.ask<number>('itemRate', ITEMS)],
      };
      await BenchSwarm.with([{}, { hosting: false }], bench.execArgv, async (swarm) => {
        const reader = swarm.node(1);
        await reader.ask('registerStreaming');
        const own = [
          streaming(reader, 'observable', 'an Observable'),
          streaming(reader, 'generator', 'an async generator'),
        ];
        await bench.measure([baseline, ...own], WARM_UP);
      });
    } finally {
      await Promise.all([client?.end(), server.end()]);
    }
  },
};

function streaming(reader: BenchProcess, handler: StreamHandler, label: string): Plan {
  return {
    rows: [{ title: `stream from ${label}`, unit: '/s', beside: BASELINE }],
    sample: async () => [await reader.ask<number>('itemRate', ITEMS, handler)],
  };
}
