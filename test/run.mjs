// Runs the quick suite (`npm test`), or with `--full`, the remaining specs (`npm run test:full`). The full suite runs each
// feature in one setup. With `--all`, it runs every combination, and the simulation's scenarios and mutations.
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Report } from './tools/runner/report.mjs';
import { Steps } from './tools/runner/steps.mjs';
import { isSimulated, needsSource, specsOf } from './tools/runner/suites.mjs';

const { values } = parseArgs({ options: { full: { type: 'boolean' }, all: { type: 'boolean' } } });
process.env.COMBINATIONS = values.all ? 'all' : 'main';

/** By default, Vitest leaves one core idle, which is half of a two-core machine. */
const EVERY_CORE = '--maxWorkers=100%';
/** The tests start hundreds of processes. Since Node.js 22, a cache saves each of them from compiling Nest and the library. */
const COMPILED = { COMPILED_LIBRARY: 'true', NODE_COMPILE_CACHE: resolve('build/compile-cache') };

const report = new Report();
const foreground = new Steps(report);
// Tests leave the cores idle while they wait for timers and processes, so the steps that only need a CPU run alongside.
const background = new Steps(report, { isBackground: true });

await (values.full ? fullSuite(specsOf(values.all ? 'all' : 'full')) : quickSuite(specsOf('quick')));
report.print();
process.exitCode = report.failures.length === 0 ? 0 : 1;

async function quickSuite(specs) {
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
      () => simulate(3),
    ),
  ]);
}

async function fullSuite(specs) {
  const isReady =
    (await prepare()) &&
    (await foreground.node('applications', 'test/tools/build.mjs')) &&
    (await foreground.node('database clients and Bun', 'test/support/clients/install.mjs')) &&
    (await foreground.node('older releases', 'test/released/older/install.mjs')) &&
    (await foreground.node('samples with their own dependencies', 'sample/support/prepare.mjs'));
  if (!isReady) return;
  const compiled = specs.filter((file) => !needsSource(file));
  const inRealTime = compiled.filter((file) => !isSimulated(file));
  const patient = [EVERY_CORE, '--testTimeout=1800000'];
  await Promise.all([
    inOrder(
      () => foreground.node('counts', 'test/tools/counts/check.mjs'),
      () => foreground.tests('network tests', 'network', specs, { env: COMPILED }),
      () => foreground.tests('history tests', 'history', specs, { env: COMPILED }),
      () => foreground.tests('unit tests', 'unit', inRealTime, { options: [EVERY_CORE], env: COMPILED }),
      () => foreground.tests('process tests', 'processes', specs, { env: COMPILED }),
    ),
    values.all &&
      background.tests('tests that replace exports', 'unit', specs.filter(needsSource), { options: patient }),
    inOrder(
      () =>
        background.tests('simulation tests', 'unit', compiled.filter(isSimulated), {
          options: patient,
          env: COMPILED,
        }),
      // The simulation tests include the first 30 seeds.
      () => values.all && simulate(400),
      () =>
        values.all && background.node('guarantees', 'test/simulation/guarantees/search.mjs', '--seeds', '10'),
    ),
  ]);
}

/** Resolves to true if the tests can run. */
async function prepare(...flags) {
  return (
    (await foreground.node('library', 'test/tools/build.mjs', '--library')) &&
    (await foreground.node('library for the specs', 'test/tools/runner/compiled-library.mjs')) &&
    (await foreground.node('test prerequisites', 'test/prepare.mjs', ...flags))
  );
}

function simulate(seeds) {
  return background.node(
    `simulation of ${seeds} seeds`,
    'test/simulation/simulate.mjs',
    '--seeds',
    String(seeds),
  );
}

/** Runs every step, even after one has failed. */
async function inOrder(...steps) {
  for (const step of steps) await step();
}
