// Compiles sources to plain JavaScript, without checking their types. Node.js runs that much faster than the modules that
// Vitest transforms, in which every use of an import calls a getter.
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('../../', import.meta.url));

/**
 * Compiles files or folders, and everything that they import.
 *
 * @param include paths in the repository
 * @param folder the output folder below `build`, which concurrent builds must not share
 * @returns the output folder's path. It has the layout of the repository.
 */
export function compile(include, folder) {
  const outDir = join(root, 'build', folder);
  rmSync(outDir, { recursive: true, force: true });
  mkdirSync(outDir, { recursive: true });
  const config = {
    extends: join(root, 'tsconfig.json'),
    compilerOptions: { outDir, declaration: false, noCheck: true },
    include: include.map((path) => join(root, path)),
  };
  const project = join(outDir, 'tsconfig.json');
  writeFileSync(project, JSON.stringify(config));
  const tsc = join(root, 'node_modules/typescript-7/bin/tsc');
  execFileSync(process.execPath, [tsc, '-p', project], { stdio: 'inherit' });
  return outDir;
}
