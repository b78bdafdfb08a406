// Runs the quick suite (`npm test`), or with `--full`, the remaining specs (`npm run test:full`). The full suite runs each
// feature in one setup. With `--all`, it runs every combination, and the simulation's scenarios and mutations. That takes
// over an hour, so it has parts: `--list` names them, and `--part` runs one.
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Report } from './tools/runner/report.mjs';
import { Steps } from './tools/runner/steps.mjs';
import { isSimulated, needsSource, specsOf } from './tools/runner/suites.mjs';

const FLAG = { type: 'boolean' };
const { values } = parseArgs({ options: { full: FLAG, all: FLAG, list: FLAG, part: { type: 'string' } } });
process.env.COMBINATIONS = values.all ? 'all' : 'main';

/** By default, Vitest leaves one core idle, which is half of a two-core machine. */
const EVERY_CORE = '--maxWorkers=100%';
const PATIENT = [EVERY_CORE, '--testTimeout=1800000'];
/** The tests start hundreds of processes. Since Node.js 22, a cache saves each of them from compiling Nest and the library. */
const COMPILED = { COMPILED_LIBRARY: 'true', NODE_COMPILE_CACHE: resolve('build/compile-cache') };

const report = new Report();
const foreground = new Steps(report);
// Tests leave the cores idle while they wait for timers and processes, so the steps that only need a CPU run alongside.
const background = new Steps(report, { isBackground: true });

const specs = specsOf(values.all ? 'all' : values.full ? 'full' : 'quick');
const compiled = specs.filter((file) => !needsSource(file));
const inRealTime = compiled.filter((file) => !isSimulated(file));

const counts = () => foreground.node('counts', 'test/tools/counts/check.mjs');
const networkTests = () => foreground.tests('network tests', 'network', specs, { env: COMPILED });
const historyTests = () => foreground.tests('history tests', 'history', specs, { env: COMPILED });
const unitTests = () =>
  foreground.tests('unit tests', 'unit', inRealTime, { options: [EVERY_CORE], env: COMPILED });
const processTests = (...options) =>
  foreground.tests('process tests', 'processes', specs, { options, env: COMPILED });
const simulationTests = (steps, ...options) =>
  steps.tests('simulation tests', 'unit', compiled.filter(isSimulated), {
    options: [...PATIENT, ...options],
    env: COMPILED,
  });

/** The parts of `--all`. Each must take less than 20 minutes on two cores, so split one that comes close. */
const PARTS = {
  unit: () => inOrder(counts, unitTests),
  network: networkTests,
  history: historyTests,
  ...shards('processes', 4, processTests),
  ...shards('scenarios', 2, (shard) => simulationTests(foreground, shard)),
  mutations: () =>
    foreground.tests('tests that replace exports', 'unit', specs.filter(needsSource), { options: PATIENT }),
  seeds: () => simulate(foreground, 400),
  guarantees: () => foreground.node('guarantees', 'test/simulation/guarantees/search.mjs', '--seeds', '10'),
};

if (values.list) {
  console.log(Object.keys(PARTS).join('\n'));
} else {
  if (values.part !== undefined && !(values.full && values.all && Object.hasOwn(PARTS, values.part)))
    throw new Error(`--part needs --full, --all, and one of these: ${Object.keys(PARTS).join(', ')}`);
  await (values.full ? fullSuite() : quickSuite());
  report.print();
  process.exitCode = report.failures.length === 0 ? 0 : 1;
}

async function quickSuite() {
  if (!(await prepare('--quick'))) return;
  await Promise.all([
    inOrder(
      () => foreground.tests('quick unit tests', 'unit', specs, { options: [EVERY_CORE], env: COMPILED }),
      () => foreground.node('applications', 'test/tools/build.mjs'),
      () => foreground.tests('quick process tests', 'processes', specs, { env: COMPILED }),
    ),
    inOrder(
      () => background.script('typecheck'),
      () => background.script('lint'),
      () => simulate(background, 3),
    ),
  ]);
}

async function fullSuite() {
  const isReady =
    (await prepare()) &&
    (await foreground.node('applications', 'test/tools/build.mjs')) &&
    (await foreground.node('database clients and Bun', 'test/support/clients/install.mjs')) &&
    (await foreground.node('older releases', 'test/released/older/install.mjs')) &&
    (await foreground.node('samples with their own dependencies', 'sample/support/prepare.mjs'));
  if (!isReady) return;
  if (values.all) await inOrder(...(values.part ? [PARTS[values.part]] : Object.values(PARTS)));
  else
    await Promise.all([
      inOrder(counts, networkTests, historyTests, unitTests, processTests),
      // These include the first 30 seeds.
      simulationTests(background),
    ]);
}

/** Returns parts that each pass one of Vitest's shards to `run`. */
function shards(name, count, run) {
  const indexes = Array.from({ length: count }, (_, index) => index + 1);
  return Object.fromEntries(
    indexes.map((index) => [`${name}-${index}`, () => run(`--shard=${index}/${count}`)]),
  );
}

/** Resolves to true if the tests can run. */
async function prepare(...flags) {
  return (
    (await foreground.node('library', 'test/tools/build.mjs', '--library')) &&
    (await foreground.node('library for the specs', 'test/tools/runner/compiled-library.mjs')) &&
    (await foreground.node('test prerequisites', 'test/prepare.mjs', ...flags))
  );
}

function simulate(steps, seeds) {
  return steps.node(`simulation of ${seeds} seeds`, 'test/simulation/simulate.mjs', '--seeds', String(seeds));
}

/** Runs every step, even after one has failed. */
async function inOrder(...steps) {
  for (const step of steps) await step();
}
