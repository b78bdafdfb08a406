// Counts work without a clock: calls of the library's functions, from V8's precise coverage, and bytes that the process allocates.
import { Session } from 'node:inspector/promises';
import { GCProfiler, getHeapStatistics } from 'node:v8';

export interface Counts {
  readonly calls: number;
  readonly bytes: number;
}

const LIBRARY = new URL('../../../lib/', import.meta.url).href;

const inspector = new Session();
inspector.connect();
await inspector.post('Profiler.enable');
await inspector.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });

/** Runs `work`, which performs `operations` operations, and returns the counts for one of them. */
export async function count(operations: number, work: () => Promise<unknown>): Promise<Counts> {
  await takeCalls();
  gc!({ type: 'minor' });
  const collections = new GCProfiler();
  collections.start();
  const before = getHeapStatistics().used_heap_size;
  await work();
  const bytes = getHeapStatistics().used_heap_size - before;
  const [collection] = collections.stop().statistics;
  if (collection) throw new Error(`a garbage collection (${collection.gcType}) hid allocations`);
  return { calls: (await takeCalls()) / operations, bytes: bytes / operations };
}

/** Returns the medians. They leave out the few samples in which a timer fired or a table grew. */
export function medianOf(samples: readonly Counts[]): Counts {
  const median = (key: keyof Counts): number =>
    Math.round(samples.map((sample) => sample[key]).sort((a, b) => a - b)[samples.length >> 1]!);
  return { calls: median('calls'), bytes: median('bytes') };
}

/** Returns the number of calls since the last time. */
async function takeCalls(): Promise<number> {
  const { result } = await inspector.post('Profiler.takePreciseCoverage');
  return result
    .flatMap(({ url, functions }) => (url.startsWith(LIBRARY) ? functions : []))
    .reduce((sum, { ranges }) => sum + ranges[0]!.count, 0);
}
