import { mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { codeFiles } from './pages.js';
import { root, run } from './run.js';

/** The folder whose packages the code uses. Set NEST_PACKAGES to test another Nest version. */
const PACKAGES = resolve(root, process.env['NEST_PACKAGES'] ?? '.');

const TSCONFIG = {
  compilerOptions: {
    module: 'nodenext',
    target: 'ES2023',
    types: ['node'],
    jsx: 'react-jsx',
    strict: true,
    skipLibCheck: true,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  },
};

/**
 * Type-checks and compiles a page's code blocks against the real packages. Returns a new folder with the result,
 * which the caller must remove.
 *
 * @param otherFiles the files that the page doesn't show, by name
 */
export function compilePage(page: string, otherFiles: Readonly<Record<string, string>>): Promise<string> {
  const files = new Map([...codeFiles([page]), ...Object.entries(otherFiles)]);
  files.delete('src/other-packages.d.ts');
  return compileFiles(basename(page, '.md'), files);
}

/** Like `compilePage`, for any files. TypeScript 7 is several times faster, but applications use 6. */
export async function compileFiles(
  title: string,
  files: Iterable<readonly [name: string, code: string]>,
  compiler: 'typescript' | 'typescript-7' = 'typescript',
): Promise<string> {
  await mkdir(join(PACKAGES, 'build'), { recursive: true });
  const folder = await mkdtemp(join(PACKAGES, 'build', `${title}-`));
  for (const [name, code] of [...files, ['tsconfig.json', JSON.stringify(TSCONFIG)] as const]) {
    await mkdir(dirname(join(folder, name)), { recursive: true });
    await writeFile(join(folder, name), code);
  }
  await run(process.execPath, [join(root, `node_modules/${compiler}/bin/tsc`)], folder);
  return folder;
}
