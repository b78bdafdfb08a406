// Compiles the code blocks of the pages on retries, tasks, and agents. `test/package` type-checks them.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rolldown } from 'rolldown';
import { root } from '../../../package/support/run.js';
import { transpilePages } from '../../../package/support/transpiled-pages.js';
import { CUSTOMER } from './customer.js';

/** Writes the pages' modules to a new folder, with an `index.js` that exports them all. Returns the folder. */
export async function compileRecipes(): Promise<string> {
  const { folder, files } = await transpilePages(
    [
      'docs/guides/retries.md',
      'docs/guides/tasks.md',
      'docs/guides/sagas.md',
      'docs/recipes/saga.md',
      'docs/recipes/tenant-limit.md',
      'docs/guides/agents.md',
    ],
    { 'src/loyalty/customer.worker.ts': CUSTOMER },
  );
  await writeFile(join(folder, 'index.js'), files.map((file) => `export * from './${file}';\n`).join(''));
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
