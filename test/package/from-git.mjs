// `node test/package/from-git.mjs` installs the latest commit from a Git URL. npm clones it, installs its dev dependencies,
// and builds it, which takes a minute or more.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const root = fileURLToPath(new URL('../../', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'nestjs-swarm-git-'));
// Drop this repository's npm variables, so that they don't affect the other project.
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('npm_')));
const options = { cwd: folder, env, stdio: ['ignore', 'inherit', 'inherit'] };

const LOAD = `
import 'reflect-metadata';
const entries = await Promise.all([import('nestjs-swarm'), import('nestjs-swarm/testing')]);
console.log('from git:', entries.map((entry) => Object.keys(entry).length + ' exports').join(' and '));`;

try {
  const commit = execFileSync('git', ['rev-parse', 'HEAD'], { cwd: root, encoding: 'utf8' }).trim();
  writeFileSync(join(folder, 'package.json'), '{ "private": true }');
  const url = `git+${pathToFileURL(root)}#${commit}`;
  execFileSync('npm', ['install', '--no-audit', '--no-fund', '--loglevel=error', url], {
    ...options,
    shell: process.platform === 'win32',
  });
  execFileSync(process.execPath, ['--input-type=module', '-e', LOAD], options);
} finally {
  rmSync(folder, { recursive: true, force: true });
}
