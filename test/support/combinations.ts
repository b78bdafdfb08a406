// On every push, each feature runs once with real processes. Its other setups and databases run in
// `.ci/run --all`, and whenever you run a spec directly.

/** False in `npm run test:full`, unless it has `--all`. */
export const RUNS_ALL_COMBINATIONS = process.env['COMBINATIONS'] !== 'main';

/** Returns the combinations to run: either `all`, or those of them that are `main`. That's the first one by default. */
export function combinations<T>(all: readonly T[], ...main: readonly NoInfer<T>[]): readonly T[] {
  if (RUNS_ALL_COMBINATIONS) return all;
  // A database is missing from `all` if it isn't installed.
  const chosen = all.filter((one) => main.includes(one));
  return chosen.length > 0 ? chosen : all.slice(0, 1);
}
