// Runs the fuzzers: `npm run fuzz -- [wire | client] [--cases 1000000] [--first 1]`. Each case uses the next seed.
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { cases: { type: 'string', default: '1000000' }, first: { type: 'string', default: '1' } },
});
const env = {
  ...process.env,
  FUZZ_CASES: values.cases,
  FUZZ_FIRST: values.first,
};
const { status } = spawnSync(
  'npx',
  ['vitest', 'run', '--project=unit', `test/fuzz/${positionals[0] ?? ''}`],
  {
    stdio: 'inherit',
    env,
  },
);
process.exit(status ?? 1);
