import { RUNS_ALL_COMBINATIONS } from './combinations.js';

/**
 * Returns the seeds for a test, of which half run on every push. Override them with environment variables, such as `SEEDS=500
 * FIRST_SEED=1000`.
 */
export function seeds(count: number): number[] {
  const first = Number(process.env['FIRST_SEED'] ?? 1);
  const length = Number(process.env['SEEDS'] ?? (RUNS_ALL_COMBINATIONS ? count : Math.ceil(count / 2)));
  return Array.from({ length }, (_, index) => first + index);
}
