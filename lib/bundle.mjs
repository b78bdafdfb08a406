// Bundles the compiled modules into `dist`, because Node.js loads a few large files several times faster than hundreds of small ones.
// All entry points share their chunks, so each class exists once, and each entry point loads only the code that it imports.
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'rolldown';

const { exports, bin } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
const entries = [
  ...Object.values(exports).flatMap((entry) => entry.default ?? []),
  ...Object.values(bin),
].map((path) => /dist\/(.+)\.js$/.exec(path)[1]);

/** Makes the source maps lead to the TypeScript. The dashboard's page is generated, and has none. */
const sourceMaps = {
  name: 'source-maps',
  load: {
    filter: { id: { include: /build[\\/]modules/, exclude: /page-files/ } },
    handler: (id) => ({ code: readFileSync(id, 'utf8'), map: readFileSync(`${id}.map`, 'utf8') }),
  },
};

/** The bundler's helpers import this without using it, and browsers load them too. */
const noNodeModule = {
  name: 'no-node-module',
  generateBundle(_, { 'chunks/rolldown-runtime.js': helpers }) {
    helpers.code = helpers.code.replace('import "node:module";', '');
  },
};

await build({
  input: Object.fromEntries(entries.map((entry) => [entry, `./build/modules/${entry}.js`])),
  external: /^(@|[a-z]{2})/,
  platform: 'node',
  tsconfig: false,
  plugins: [sourceMaps, noNodeModule],
  output: {
    dir: 'dist',
    chunkFileNames: 'chunks/[name].js',
    sourcemap: true,
    // Stack traces need only the positions.
    sourcemapExcludeSources: true,
    // Errors and Nest's messages use the names of classes.
    keepNames: true,
    minifyInternalExports: false,
    // The declarations have them.
    comments: { jsdoc: false },
    // Only Jest has `require`, and an application's bundler must recognize it.
    polyfillRequire: false,
  },
});

removeUnreachableDeclarations();

/** The compiler declares every module, but applications can reach only those that an entry point's types import. */
function removeUnreachableDeclarations() {
  const files = readdirSync('dist', { recursive: true }).map((file) => join('dist', file));
  const unreached = new Set(files.filter((file) => file.endsWith('.d.ts')));
  const visit = (file) => {
    if (!unreached.delete(file)) return;
    for (const [, path] of readFileSync(file, 'utf8').matchAll(/['"](\.\.?\/[^'"]+)\.js['"]/g))
      visit(join(file, '..', `${path}.d.ts`));
  };
  for (const { types } of Object.values(exports)) if (types) visit(join(types));
  for (const file of unreached) rmSync(file);
}
