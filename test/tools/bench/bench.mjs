// Builds whatever is out of date, and runs the benchmarks: `npm run bench -- [--only "B3 call"] [--repeats 5]
// [--json file] [--profile folder]`.
import { spawnSync } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const settings = ['package.json', 'tsconfig.json', 'tsconfig.build.json', 'tsconfig.apps.json'];
const main = 'build/test/tools/bench/main.js';

build('build', 'dist/index.js', ['lib', ...settings]);
build('build:apps', main, ['test/tools/bench', 'dist/index.d.ts', ...settings]);
await import(new URL(`../../${main}`, import.meta.url).href);

/** Runs an npm script if its output is missing or older than its sources. */
function build(script, output, sources) {
  if (modified(output) > Math.max(...sources.map(newest))) return;
  console.log(`npm run ${script}`);
  const shell = process.platform === 'win32';
  const { status } = spawnSync('npm', ['run', '--silent', script], { cwd: root, stdio: 'inherit', shell });
  if (status !== 0) process.exit(1);
}

/**
 * Returns the latest modification time under `path`. Folders count too, so that deleted files are noticed.
 */
function newest(path) {
  const own = modified(path);
  if (own === 0 || !statSync(join(root, path)).isDirectory()) return own;
  return Math.max(own, ...readdirSync(join(root, path)).map((name) => newest(join(path, name))));
}

function modified(path) {
  return statSync(join(root, path), { throwIfNoEntry: false })?.mtimeMs ?? 0;
}
