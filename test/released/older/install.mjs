// Installs this folder's releases in `build/older-releases/`, unless that's up to date. They aren't development
// dependencies, so that `npm ci` doesn't fetch them.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const source = fileURLToPath(new URL('.', import.meta.url));
const folder = fileURLToPath(new URL('../../../build/older-releases/', import.meta.url));
const lockOf = (parent) => readFileSync(join(parent, 'package-lock.json'));

// npm writes node_modules/.package-lock.json once an install has completed.
if (!existsSync(join(folder, 'node_modules/.package-lock.json')) || !lockOf(folder).equals(lockOf(source))) {
  rmSync(folder, { recursive: true, force: true });
  cpSync(source, folder, { recursive: true });
  // Without their peer dependencies, the releases use the repository's Nest, as the tests do.
  const flags = ['--legacy-peer-deps', '--prefer-offline', '--ignore-scripts', '--loglevel=error'];
  execFileSync('npm', ['ci', ...flags], {
    cwd: folder,
    stdio: 'inherit',
    shell: process.platform === 'win32',
  });
}
