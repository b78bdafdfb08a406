// Runs the quick suite (`npm test`), or with `--full`, everything else (`npm run test:full`).
// The last line of output is "N passed, N failed".
import { spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { constants, setPriority, tmpdir } from 'node:os';
import { join, relative } from 'node:path';

/** Spec files that start with one of these are in the full suite, unless they're also in `QUICK`. */
const SLOW = [
  'test/simulation/',
  'test/e2e/',
  'test/package/',
  'test/network/',
  'test/network/history/history.spec.ts',
  'test/fuzz/',
  'test/behavior/elixir/quorum-cluster.spec.ts',
  'test/behavior/stores/entries.spec.ts',
  'test/behavior/workers/last-messages.spec.ts',
  'test/unit/common/runtime/process-memory.spec.ts',
  'test/behavior/partitions/standby.spec.ts',
  'test/unit/common/payload/payload-codec.spec.ts',
  'test/unit/discovery/kubernetes-discovery.spec.ts',
  'test/unit/kernel/assembly/heal.spec.ts',
  'test/unit/kernel/assembly/own-warnings.spec.ts',
  'test/unit/kernel/handoff/slow-starts.spec.ts',
  'test/unit/kernel/tracker/log-publisher.spec.ts',
  'test/unit/transport/outgoing-queue.spec.ts',
  'test/unit/transport/tcp-link.spec.ts',
  'test/unit/transport/tcp-hostile',
  'test/unit/nest/jobs/rolling-upgrade.spec.ts',
  'test/released/',
  'test/behavior/gateway/',
  'test/behavior/realtime/',
  'test/unit/testing/',
];
const QUICK = [
  'test/e2e/deployment/boot.spec.ts',
  'test/e2e/state/replicas.spec.ts',
  'test/e2e/stores/memory.spec.ts',
  'test/e2e/stores/postgres.spec.ts',
  'test/fuzz/client.fuzz.spec.ts',
  'test/package/docs.spec.ts',
];

const isFull = process.argv.includes('--full');
const isSlow = (file) =>
  SLOW.some((path) => file.startsWith(path)) && !QUICK.some((path) => file.startsWith(path));
// A study has a budget of real time.
const isSimulated = (file) => file.startsWith('test/simulation/') && !file.includes('/studies/');
const specs = readdirSync('test', { recursive: true })
  .map((file) => `test/${file.replaceAll('\\', '/')}`)
  .filter((file) => file.endsWith('.spec.ts') && isSlow(file) === isFull);
const results = mkdtempSync(join(tmpdir(), 'nestjs-swarm-test-'));
let passed = 0;
/** A description of each failure, repeated at the end because CI systems show only the tail of a long log. */
const failures = [];

/** Runs a command with live output. Resolves to true if it succeeded. */
function run(title, command, args) {
  console.log(`\n> ${title}`);
  return waitForExit(title, spawn(command, args, { stdio: 'inherit', shell: process.platform === 'win32' }));
}

function waitForExit(title, child, printOutput = () => undefined) {
  const startedAt = Date.now();
  return new Promise((resolve) => {
    child.on('error', (error) => console.error(String(error)));
    child.on('close', (status) => {
      printOutput();
      const seconds = ((Date.now() - startedAt) / 1000).toFixed(1);
      console.log(`  ${title}: ${status === 0 ? 'ok' : 'FAILED'} in ${seconds} s`);
      resolve(status === 0);
    });
  });
}

function count(title, ok) {
  if (ok) passed++;
  else failures.push(title);
  return ok;
}

/** Like `run`, but at a low priority, so that the command doesn't disturb tests that depend on real time. Its output is printed when it exits. */
function runInBackground(title, command, args) {
  const child = spawn(command, args, { shell: process.platform === 'win32' });
  if (child.pid !== undefined) setPriority(child.pid, constants.priority.PRIORITY_LOW);
  const printed = [];
  child.stdout.on('data', (chunk) => printed.push(chunk));
  child.stderr.on('data', (chunk) => printed.push(chunk));
  return waitForExit(title, child, () => {
    console.log(`\n> ${title}`);
    process.stdout.write(Buffer.concat(printed));
  });
}

/** Runs a command that counts as one test. */
async function check(title, command, args, start = run) {
  return count(title, await start(title, command, args));
}

const script = (name, start = run) => check(name, 'npm', ['run', '--silent', name], start);

/**
 * Runs a Vitest project and counts each of its tests.
 *
 * @param start `run`, or `runInBackground`
 */
async function tests(project, { title = project, files = specs, options = [], start = run } = {}) {
  const report = join(results, `${title}.json`);
  const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${report}`];
  const args = ['vitest', 'run', `--project=${project}`, ...options, ...reporters, ...files];
  const ok = await start(`${title} tests`, 'npx', args);
  try {
    const { numPassedTests, numFailedTests, testResults } = JSON.parse(readFileSync(report, 'utf8'));
    passed += numPassedTests;
    failures.push(...testResults.flatMap(failedTestsOf));
    // A file that fails to load, or an error outside a test, fails the run without failing any test.
    if (!ok && numFailedTests === 0) {
      const failed = testResults.filter(({ status }) => status === 'failed');
      const causes = failed.map(({ name, message }) => `${relative('.', name)}: ${message}`);
      failures.push([`${title} tests: an error outside a test`, ...causes].join('\n'));
    }
  } catch (error) {
    failures.push(`${title} tests: ${error}`);
  }
}

function failedTestsOf({ name, assertionResults }) {
  return assertionResults
    .filter(({ status }) => status === 'failed')
    .map(({ fullName, failureMessages }) => {
      const message = failureMessages.join('\n').slice(0, 1_000);
      return `${relative('.', name)}: ${fullName}\n${message}`;
    });
}

/** Runs the checks that only need the CPU. The simulation has virtual time, so a low priority can't change its results. */
async function checkInBackground() {
  if (isFull) {
    const options = ['--maxWorkers=100%', '--testTimeout=1800000'];
    await tests('unit', {
      title: 'scenario',
      files: specs.filter(isSimulated),
      options,
      start: runInBackground,
    });
  }
  const simulation = ['test/simulation/simulate.mjs', '--seeds', isFull ? '100' : '10'];
  await check('simulation', 'node', simulation, runInBackground);
  if (!isFull) await script('typecheck', runInBackground);
}

if (
  (await script('build')) &&
  (await script('build:apps')) &&
  (await check('test prerequisites', 'node', ['test/prepare.mjs', ...(isFull ? [] : ['--quick'])]))
) {
  if (isFull) await check('database clients and Bun', 'node', ['test/support/clients/install.mjs']);
  if (isFull) await check('samples with their own dependencies', 'node', ['sample/support/prepare.mjs']);
  // By default, Vitest leaves one core idle, which is half of a two-core machine.
  await tests('unit', { files: specs.filter((file) => !isSimulated(file)), options: ['--maxWorkers=100%'] });
  // Tests with real processes mostly wait, so CPU-bound checks run alongside them.
  const background = checkInBackground();
  await tests('processes');
  if (isFull) {
    await tests('network');
    await tests('history');
  } else await script('lint');
  await background;
}
rmSync(results, { recursive: true, force: true });

for (const failure of failures) console.log(`\nFAILED ${failure}`);
console.log(`\n${passed} passed, ${failures.length} failed`);
process.exitCode = failures.length === 0 ? 0 : 1;
