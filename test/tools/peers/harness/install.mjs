// Installs the benchmark in `build/peers/`, so that its 900 MB of packages stay out of the source tree.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../../../../', import.meta.url));
export const INSTALLED = join(ROOT, 'build/peers');
const SOURCE = join(ROOT, 'test/tools/peers');

/** Copies the benchmark and the library's current build, and installs the locked packages if they're missing. */
export function install() {
  const lockIn = (folder) => readFileSync(join(folder, 'package-lock.json'), 'utf8');
  // npm writes node_modules/.package-lock.json once an install has completed.
  const marker = join(INSTALLED, 'node_modules/.package-lock.json');
  if (existsSync(marker) && lockIn(INSTALLED) !== lockIn(SOURCE)) rmSync(marker);
  cpSync(SOURCE, INSTALLED, { recursive: true });
  if (!existsSync(marker)) {
    // The flag repeats .npmrc, because `npm run` exports settings that override that file.
    execFileSync('npm', ['ci', '--ignore-scripts'], { cwd: INSTALLED, stdio: 'inherit' });
  }

  // A link would make the library load the repository's copy of Nest, instead of the application's.
  const library = join(INSTALLED, 'node_modules/nestjs-swarm');
  rmSync(library, { recursive: true, force: true });
  for (const name of ['dist', 'package.json'])
    cpSync(join(ROOT, name), join(library, name), { recursive: true });
}
