// `npm run simulate -- [--seeds 2000] [--first 1] [--all]` runs many simulation seeds on all cores. It prints
// how many ran and the first seed that violated a guarantee. With `--all`, it continues after a failure and
// lists every failing seed.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';

import { compile } from '../tools/compile.mjs';

const USAGE = 'npm run simulate -- [--seeds 2000] [--first 1] [--all]';
/**
 * Maximum number of seeds per batch: enough to keep a child process busy, but few enough for all to finish at
 * about the same time.
 */
const MOST_AT_ONCE = 20;
/** Progress is printed after this many seeds. */
const PROGRESS_EVERY = 1_000;
/**
 * A child process that is silent for this long is considered hung. Shrinking a failing run takes up to a
 * minute.
 */
const SILENT_MS = 600_000;
/** With at least this many seeds, every kind of disruption must have occurred. */
const SEEDS_FOR_ALL_DISRUPTIONS = 400;
const DISRUPTION_KINDS = 16;

const { seeds, first, all } = options();
const end = first + seeds;
const players = Math.min(availableParallelism(), seeds);
/** The batch size, chosen to keep all cores busy even with few seeds. */
const atOnce = Math.min(MOST_AT_ONCE, Math.ceil(seeds / players));
const entry = join(
  compile(['test/simulation/model/player.ts'], 'simulate'),
  'test/simulation/model/player.js',
);
const began = performance.now();
let next = first;
/** Seeds left over from child processes that crashed. */
const left = [];
let played = 0;
/** The failing seeds and their reports, lowest seed first. */
const failures = [];
const troubles = new Set();
/** CPU milliseconds of each run that passed, by kind. A failing run also spends time on shrinking. */
const costs = new Map();

await Promise.all(Array.from({ length: players }, work));
const isTroubled = seeds < SEEDS_FOR_ALL_DISRUPTIONS || troubles.size >= DISRUPTION_KINDS;
console.log(`ran ${played} of ${seeds} seeds, starting at ${first}, in ${secondsSince(began)} s`);
printCosts();
if (failures[0] && !all) tell(failures[0], 'first ');
if (all && failures.length > 0) console.log(`failing seeds: ${failures.map(({ seed }) => seed).join(', ')}`);
if (!isTroubled)
  console.log(`only ${troubles.size} kinds of disruption occurred: ${[...troubles].sort().join(', ')}`);
const isKept = failures.length === 0 && played === seeds && isTroubled;
if (isKept) console.log('all runs kept all guarantees');
// A pipe is written asynchronously, and a failed run's story is long.
process.stdout.write('', () => process.exit(isKept ? 0 : 1));

/** Runs seeds until there are none left, or until one has failed and all lower seeds are done. */
async function work() {
  // If a child process crashes, the next one continues after the seed that crashed it.
  while (isWanted()) await player();
}

function isWanted() {
  return (left.length > 0 || next < end) && (all || failures.length === 0);
}

/** Returns the next batch of seeds. An empty batch tells the child process to exit. */
function slice() {
  if (!isWanted()) return [];
  return left.length > 0
    ? left.splice(0, atOnce)
    : Array.from({ length: Math.min(atOnce, end - next) }, () => next++);
}

/** Starts a child process and feeds it batches of seeds until it exits. */
async function player() {
  const child = fork(entry, [], {
    // Runs allocate many short-lived objects, so a large young generation saves most collections.
    execArgv: ['--enable-source-maps', '--max-semi-space-size=128'],
    stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
  });
  const silence = setTimeout(() => child.kill('SIGKILL'), SILENT_MS);
  let errors = '';
  let hasTold = false;
  let given = [];
  const give = () => {
    given = slice();
    child.send(given);
  };
  child.stderr.on('data', (text) => (errors += String(text)));
  child.on('message', (said) => {
    silence.refresh();
    if (said.happened) {
      for (const kind of said.happened) troubles.add(kind);
      give();
      return;
    }
    // A late uncaught error can report the same seed a second time.
    if (given[0] === said.seed) {
      given.shift();
      markPlayed();
    }
    if (said.broken) fail(said);
    else for (const { kind, ms } of said.costs) costsOf(kind).push(ms);
    hasTold = said.dies ?? false;
  });
  give();
  const [code, signal] = await once(child, 'close');
  clearTimeout(silence);
  if (!hasTold && given.length > 0) {
    const death = `the child process exited with ${signal ?? code}:\n${errors}`;
    // If no seed has finished, the problem isn't specific to this one.
    if (played === 0) throw new Error(death);
    fail({ seed: given.shift(), broken: death });
    markPlayed();
  }
  left.push(...given);
}

function markPlayed() {
  if (++played % PROGRESS_EVERY === 0) console.log(`ran ${played} seeds in ${secondsSince(began)} s`);
}

function fail(failure) {
  failures.push(failure);
  failures.sort((a, b) => a.seed - b.seed);
  if (all) tell(failure);
}

function tell({ seed, broken }, which = '') {
  console.log(`${which}failing seed: ${seed}\n\n${broken}`);
  console.log(`\nto reproduce: npm run simulate -- --seeds 1 --first ${seed}\n`);
}

function costsOf(kind) {
  if (!costs.has(kind)) costs.set(kind, []);
  return costs.get(kind);
}

function printCosts() {
  if (costs.size === 0) return;
  const kinds = [...costs].sort(([a], [b]) => a.localeCompare(b));
  for (const [kind, times] of [...kinds, ['all', [...costs.values()].flat()]]) {
    const mean = times.reduce((sum, ms) => sum + ms, 0) / times.length;
    console.log(`  ${kind}: ${times.length} passed, ${mean.toFixed(0)} ms of CPU time each`);
  }
}

function secondsSince(time) {
  return ((performance.now() - time) / 1000).toFixed(0);
}

function options() {
  try {
    const { values } = parseArgs({
      options: {
        seeds: { type: 'string', default: '2000' },
        first: { type: 'string', default: '1' },
        all: { type: 'boolean', default: false },
      },
    });
    const [count, from] = [Number(values.seeds), Number(values.first)];
    if (Number.isSafeInteger(count) && count > 0 && Number.isSafeInteger(from) && from >= 0)
      return { seeds: count, first: from, all: values.all };
  } catch {
    // Fall through to the usage message.
  }
  console.log(USAGE);
  process.exit(2);
}
