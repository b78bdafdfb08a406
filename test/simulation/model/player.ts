// A child process of `npm run simulate`. It runs the seeds it receives one at a time and reports each result.
import 'reflect-metadata';

import { happened } from './models.js';
import { runKindsOf } from './run-kinds.js';

/** The message that a child process sends after each seed. */
export interface Played {
  readonly seed: number;
  /** A report on the smallest failing run, or `undefined` if no guarantee was violated. */
  readonly broken: string | undefined;
  /** The kind of each run and its CPU time. */
  readonly costs?: ReadonlyArray<{ readonly kind: string; readonly ms: number }>;
  /** True if the child process is about to exit because of an uncaught error. */
  readonly dies?: boolean;
}

/** The message that a child process sends when it has run out of seeds. */
export interface Ended {
  /** The kinds of disruption that occurred in rough runs. */
  readonly happened: readonly string[];
}

/** The seed that is running, or that ran last. */
let playing: number | undefined;

// Attribute an uncaught error to the current seed, although it may come from a slightly earlier seed.
process.on('uncaughtException', (error) => {
  if (playing === undefined) throw error;
  const said: Played = {
    seed: playing,
    broken: `uncaught error: ${error.stack ?? String(error)}`,
    dies: true,
  };
  process.send?.(said, () => process.exit());
});

process.on('message', (seeds: readonly number[]) => {
  if (seeds.length > 0) void play(seeds);
  else process.disconnect();
});

async function play(seeds: readonly number[]): Promise<void> {
  for (const seed of seeds) {
    playing = seed;
    const costs = [];
    let broken: string | undefined;
    for (const { name, check } of runKindsOf(seed)) {
      const before = process.cpuUsage();
      broken ??= await check(seed);
      const { user, system } = process.cpuUsage(before);
      costs.push({ kind: name, ms: (user + system) / 1_000 });
    }
    say({ seed, broken, costs });
  }
  say({ happened: Object.keys(happened) });
}

function say(words: Played | Ended): void {
  process.send?.(words);
}
