// Lets the specs import a compiled copy of `lib/`, which saves a third of their CPU time. Only `test/run.mjs` uses it, so
// that a single spec needs no build.
import { existsSync, writeFileSync } from 'node:fs';
import { join, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pageFiles } from '../../../lib/dashboard/page/bundle.mjs';
import { compile } from '../compile.mjs';

const SOURCE = fileURLToPath(new URL('../../../lib', import.meta.url)) + sep;
const COMPILED = fileURLToPath(new URL('../../../build/compiled/lib', import.meta.url));

/** Matches the compiled modules, which Vitest must leave to Node.js. */
export const COMPILED_MODULES = /\/build\/compiled\/lib\//;

/** Returns a Vitest plugin that redirects imports of `lib/`. The dashboard's page isn't compiled, and keeps its source. */
export function compiledLibraryPlugin() {
  return {
    name: 'compiled-library',
    enforce: 'pre',
    resolveId(source, importer) {
      if (importer === undefined || !source.startsWith('.')) return undefined;
      const path = resolve(importer, '..', source);
      if (!path.startsWith(SOURCE)) return undefined;
      const compiled = join(COMPILED, path.slice(SOURCE.length)).replace(/\.ts$/, '.js');
      return existsSync(compiled) ? compiled : undefined;
    },
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  compile(['lib'], 'compiled');
  writeFileSync(join(COMPILED, 'dashboard/page-files.js'), await pageFiles());
}
