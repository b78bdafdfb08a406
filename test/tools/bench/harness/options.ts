import { resolve } from 'node:path';
import { parseArgs } from 'node:util';

export const USAGE = `npm run bench -- [options]
  --only B1,"B3 call a worker elsewhere, 64"   measures only the rows with these prefixes
  --repeats 5                                  measurements per row, after the warm-up
  --check                                      checks for regressions; exits with 1 if a result is beyond its limit
  --json file                                  writes the results, every sample included
  --readme file                                regenerates the tables in the docs from a --json file, without measuring
  --profile folder                             --cpu-prof in every process; prints where the time went`;

/** The parsed command line. */
export interface BenchOptions {
  /** Lowercase prefixes of the rows to measure. If it's empty, all rows are measured. */
  readonly only: readonly string[];
  readonly repeats: number;
  /** Whether to check the results against the goals. */
  readonly check: boolean;
  readonly json: string | undefined;
  /** A results file. If set, the documentation's tables are regenerated from it, and nothing is measured. */
  readonly readme: string | undefined;
  /** The output folder for CPU profiles. */
  readonly profile: string | undefined;
}

/** Returns the options, or `undefined` if the arguments are invalid or request help. */
export function parseOptions(args: readonly string[]): BenchOptions | undefined {
  try {
    const { values } = parseArgs({
      args: [...args],
      options: {
        only: { type: 'string', multiple: true, default: [] },
        repeats: { type: 'string' },
        check: { type: 'boolean', default: false },
        json: { type: 'string' },
        readme: { type: 'string' },
        profile: { type: 'string' },
      },
    });
    const repeats = Number(values.repeats ?? 5);
    if (!Number.isSafeInteger(repeats) || repeats < 1) return undefined;
    return {
      only: values.only.flatMap(wantedRows),
      repeats,
      check: values.check,
      json: values.json,
      readme: values.readme,
      profile: values.profile === undefined ? undefined : resolve(values.profile),
    };
  } catch {
    return undefined;
  }
}

/** Splits `--only` at each comma that precedes a case ID, so `B1,B3 call, 64` yields two prefixes. */
function wantedRows(text: string): string[] {
  return text
    .toLowerCase()
    .split(/,(?=\s*b\d)/)
    .map((part) => part.trim());
}
