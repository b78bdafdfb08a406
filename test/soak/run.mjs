// `npm run test:soak -- <name> [Vitest options]` runs one spec or folder of `test/soak`.
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { buildApplications } from '../tools/build.mjs';

const [name, ...options] = process.argv.slice(2);
const names = readdirSync(new URL('.', import.meta.url))
  .filter((entry) => entry !== 'run.mjs')
  .map((entry) => entry.replace('.spec.ts', ''));
if (!names.includes(name)) {
  console.log(`npm run test:soak -- <${names.join('|')}> [Vitest options]`);
  process.exit(2);
}

await buildApplications();
const args = ['node_modules/vitest/vitest.mjs', 'run', '--project=soak', `test/soak/${name}`, ...options];
process.exit(spawnSync(process.execPath, args, { stdio: 'inherit' }).status ?? 1);
