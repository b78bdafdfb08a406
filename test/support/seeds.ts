import { RUNS_ALL_COMBINATIONS } from './combinations.js';

/** Returns how many of a test's seeds to run: half on every push, and otherwise all. */
export function seedsToRun(count: number): number {
  return RUNS_ALL_COMBINATIONS ? count : Math.ceil(count / 2);
}

/**
 * Returns the seeds for a test (see `seedsToRun`). Override them with environment variables, such as `SEEDS=500
 * FIRST_SEED=1000`.
 */
export function seeds(count: number): number[] {
  const first = Number(process.env['FIRST_SEED'] ?? 1);
  const length = Number(process.env['SEEDS'] ?? seedsToRun(count));
  return Array.from({ length }, (_, index) => first + index);
}
