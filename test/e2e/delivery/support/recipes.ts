// Compiles the code blocks of docs/delivery.md, docs/tasks.md, and docs/agents.md. `test/package` type-checks them.
import { mkdir, mkdtemp, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { rolldown } from 'rolldown';
import ts from 'typescript';
import { codeFiles } from '../../../package/support/pages.js';
import { root } from '../../../package/support/run.js';

const compilerOptions = {
  module: ts.ModuleKind.ESNext,
  target: ts.ScriptTarget.ES2023,
  experimentalDecorators: true,
  emitDecoratorMetadata: true,
};

/** Writes the page's modules to a new folder, with an `index.js` that exports them all. Returns the folder. */
export async function compileRecipes(): Promise<string> {
  await mkdir(join(root, 'build'), { recursive: true });
  const folder = await mkdtemp(join(root, 'build/delivery-'));
  let index = '';
  for (const [name, code] of codeFiles(['docs/delivery.md', 'docs/tasks.md', 'docs/agents.md'])) {
    if (name.endsWith('.d.ts')) continue;
    const file = name.replace(/\.ts$/, '.js');
    await mkdir(dirname(join(folder, file)), { recursive: true });
    await writeFile(join(folder, file), ts.transpileModule(code, { compilerOptions }).outputText);
    index += `export * from './${file}';\n`;
  }
  await writeFile(join(folder, 'index.js'), index);
  return folder;
}

/**
 * Bundles `apps/delivery/main` with the compiled page, because a bundle starts three times as fast.
 *
 * @returns the bundle's folder, which has `main.js` and `index.js`
 */
export async function bundleRecipes(folder: string): Promise<string> {
  const dir = join(folder, 'bundle');
  const bundle = await rolldown({
    input: [join(root, 'build/test/e2e/apps/delivery/main.js'), join(folder, 'index.js')],
    platform: 'node',
    // Otherwise, the repository's `paths` would add the library's source to its build.
    tsconfig: false,
    onLog(level, log, tell) {
      // Nest has many optional dependencies that it loads lazily.
      if (log.code !== 'UNRESOLVED_IMPORT') tell(level, log);
    },
  });
  // Keep class names, because they're used as worker types.
  await bundle.write({ dir, keepNames: true });
  await bundle.close();
  return dir;
}
