import { expect } from 'vitest';
import { heapInUse } from '../support/garbage.js';
import { Random } from '../unit/transport/support/random.js';

export const CASES = Number(process.env['FUZZ_CASES'] ?? 20_000);
export const FIRST = Number(process.env['FUZZ_FIRST'] ?? 1);
export const TIMEOUT_MS = 3_600_000;
/** How much the heap may grow after the warm-up cases. */
export const GROWTH_LIMIT_BYTES = 64 * 1024 * 1024;

/** Runs every case, adding the seed to any error. */
export function forEachSeed(run: (random: Random, seed: number) => void): void {
  let heapAtFirst: number | undefined;
  for (let seed = FIRST; seed < FIRST + CASES; seed++) {
    try {
      run(new Random(seed), seed);
    } catch (error) {
      throw new Error(`FUZZ_FIRST=${seed} FUZZ_CASES=1: ${String(error)}`, { cause: error });
    }
    if (seed - FIRST === Math.min(2_000, CASES >> 1)) heapAtFirst = heapInUse();
  }
  if (heapAtFirst !== undefined) expect(heapInUse() - heapAtFirst).toBeLessThan(GROWTH_LIMIT_BYTES);
}
