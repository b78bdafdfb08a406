// `npm run study -- <scale|slices|view> [options]` measures a large simulated cluster.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

/** These studies are specs, which the full suite runs with smaller sizes. */
const DEFAULT_SIZES = { slices: { names: '100000' }, view: { nodes: '100', names: '1000000' } };

const [study, ...args] = process.argv.slice(2);
if (study === 'scale') run(['test/simulation/studies/scale/scale.mjs', ...args]);
else if (Object.hasOwn(DEFAULT_SIZES, study)) runSpec();
else {
  console.log('npm run study -- <scale|slices|view> [--nodes 100] [--names 100000] [--seed 1]');
  process.exitCode = 2;
}

function runSpec() {
  const options = { names: { type: 'string' }, nodes: { type: 'string' }, seed: { type: 'string' } };
  const sizes = Object.entries({ ...DEFAULT_SIZES[study], ...parseArgs({ args, options }).values });
  const vitest = ['node_modules/vitest/vitest.mjs', 'run', '--project=unit', '--testTimeout=900000'];
  const env = Object.fromEntries(sizes.map(([name, value]) => [name.toUpperCase(), value]));
  run([...vitest, `test/simulation/studies/${study}/`], env);
}

function run(command, env = {}) {
  const cwd = fileURLToPath(new URL('../../../', import.meta.url));
  const { status } = spawnSync(process.execPath, command, {
    cwd,
    stdio: 'inherit',
    env: { ...process.env, ...env },
  });
  process.exitCode = status ?? 1;
}
