import { resolve } from 'node:path';
import { parseArgs } from 'node:util';

export const USAGE = `npm run bench -- [options]
  --only drain --only "calls call a worker"    measures only these cases, or their rows with this prefix
  --repeats 5                                  measurements per row, after the warm-up
  --json file                                  writes the results, every sample included
  --readme file                                regenerates the tables in the docs from a --json file, without measuring
  --profile folder                             --cpu-prof in every process; prints where the time went`;

/** The parsed command line. */
export interface BenchOptions {
  /** Lowercase prefixes of the rows to measure. If it's empty, all rows are measured. */
  readonly only: readonly string[];
  readonly repeats: number;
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
        json: { type: 'string' },
        readme: { type: 'string' },
        profile: { type: 'string' },
      },
    });
    const repeats = Number(values.repeats ?? 5);
    if (!Number.isSafeInteger(repeats) || repeats < 1) return undefined;
    return {
      only: values.only.map((prefix) => prefix.toLowerCase()),
      repeats,
      json: values.json,
      readme: values.readme,
      profile: values.profile === undefined ? undefined : resolve(values.profile),
    };
  } catch {
    return undefined;
  }
}
