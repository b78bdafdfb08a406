import type { BenchCase } from '../harness/bench-case.interface.js';
import { lifetime } from './names-lifetime.js';

export const growthCase: BenchCase = {
  id: 'growth',
  title: 'growth: ten times the names on 3 nodes',
  isLong: true,
  run: async (bench) => {
    for (const names of [100_000, 1_000_000]) await bench.measure([lifetime(3, names, bench.execArgv)], 0);
  },
};
