// Runs the network scenarios repeatedly: `npm run test:network -- --repeat 20 --only "link flaps" --burn 30`.
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { buildApplications } from '../tools/build.mjs';

const { values } = parseArgs({
  options: {
    repeat: { type: 'string', default: '1' },
    only: { type: 'string', default: '' },
    /** How many seconds the CPU load scenario keeps all cores busy. */
    burn: { type: 'string', default: '30' },
  },
});

if (spawnSync('node', ['test/prepare.mjs'], { stdio: 'inherit' }).status !== 0) process.exit(1);
await buildApplications();
const env = {
  ...process.env,
  NETWORK_REPEAT: values.repeat,
  NETWORK_ONLY: values.only,
  NETWORK_BURN_S: values.burn,
  NETWORK_LONG: 'true',
};
const { status } = spawnSync('npx', ['vitest', 'run', '--project=network'], { stdio: 'inherit', env });
process.exit(status ?? 1);
