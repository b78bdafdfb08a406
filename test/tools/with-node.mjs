// `node test/tools/with-node.mjs 24 npm test` runs a command with a major version of Node.js. Unless that version is
// already running, it's installed from conda-forge in `build/node`.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findConda, installFromConda } from './conda.mjs';

/** Returns the path of that version's `node`. Throws if it can't be installed. */
export function nodeOf(major) {
  if (process.versions.node.startsWith(`${major}.`)) return process.execPath;
  const folder = fileURLToPath(new URL(`../../build/node/${major}`, import.meta.url));
  // The link is alone in its folder, so that on the PATH, it hides none of the machine's programs, such as npm and openssl.
  const link = join(folder, 'alone/node');
  if (existsSync(link)) return link;
  const conda = findConda();
  if (!conda) throw new Error(`switch to Node.js ${major}, or put micromamba or conda on the PATH`);
  rmSync(folder, { recursive: true, force: true });
  if (!installFromConda(conda, `nodejs=${major}`, folder))
    throw new Error(`${conda} could not install Node.js ${major}`);
  mkdirSync(dirname(link));
  symlinkSync('../bin/node', link);
  return link;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [major, command, ...args] = process.argv.slice(2);
  const env = { ...process.env, PATH: dirname(nodeOf(major)) + delimiter + process.env.PATH };
  process.exitCode = spawnSync(command, args, { stdio: 'inherit', env }).status ?? 1;
}
