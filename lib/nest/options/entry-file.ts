import { createHash } from 'node:crypto';
import { createRequire } from 'node:module';
import { extname, isAbsolute, sep } from 'node:path';
import { attempt } from '../../common/errors/attempt.js';
import type { EntryFile } from '../../protocol/node-info.js';

/** Matches PM2's wrapper script, which is the entry point of every application that PM2 runs. */
const PM2_SCRIPT = /[\\/]ProcessContainer\w*\.js$/;

/**
 * Returns a fingerprint of this process's entry file for comparison with other nodes, or `undefined` if
 * there's no entry file, as in a REPL.
 *
 * It covers both the given path and the real path, because a symlink such as `current` points to a new
 * release after each deploy.
 */
export function entryFile({ argv, env }: Pick<NodeJS.Process, 'argv' | 'env'> = process):
  | EntryFile
  | undefined {
  const started = argv[1];
  const given = started !== undefined && PM2_SCRIPT.test(started) ? env['pm_exec_path'] : started;
  // With `node -e` or `node -`, this is an arbitrary argument instead of a path.
  if (given === undefined || !isAbsolute(given)) return undefined;
  const real = resolveFile(given);
  if (real === undefined) return undefined;
  // `node dist/main` and `node dist/main.js` start the same file.
  const paths = [given, real].map((path) => path.slice(0, path.length - extname(path).length));
  return { hashes: [...new Set(paths.map(hashOf))], end: real.split(sep).slice(-2).join('/') };
}

/** Resolves a path like Node.js does, by adding a file extension or a directory's index file. */
function resolveFile(path: string): string | undefined {
  return attempt(() => createRequire(path).resolve(path));
}

/** Hashes a path so that other nodes can compare it without learning this machine's directory layout. */
function hashOf(path: string): string {
  return createHash('sha256').update(path).digest('hex').slice(0, 16);
}
