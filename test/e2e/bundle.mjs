// Replaces the compiled test applications with bundles that include the library and all dependencies.
// Resolving a thousand modules takes two thirds of a process's startup time, and the tests start hundreds of
// processes. The samples and `test/package` still cover unbundled loading.
import { readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';

const folder = fileURLToPath(new URL('../../build/test/e2e/apps', import.meta.url));
/**
 * Upgrade tests run these with several builds. The unbundled files are kept too, because bundling slows down the
 * timed moves in `load.app`.
 */
const UPGRADED = ['load.app.js', 'state.app.js'];
const STORES = ['postgres', 'redis', 'sqlite', 'mysql', 'mongodb'];
/**
 * This application stays unbundled, because a test inspects its hidden classes and the bundler rewrites
 * object literals.
 */
const UNBUNDLED = 'worker-lives.app.js';

const distOf = (root) => fileURLToPath(new URL(`../../${root}/dist/`, import.meta.url));

/** Each version of the library, and its applications. They're bundled into a folder of that name. */
const LIBRARIES = {
  current: { dist: distOf('.'), apps: UPGRADED },
  released: {
    dist: distOf('node_modules/nestjs-swarm-0.8'),
    apps: [...UPGRADED, 'stored.app.js', 'history.app.js', 'bank.app.js'],
  },
};

/** Maps each store subpath to its file in a build. */
function storePaths(dist) {
  const { exports } = JSON.parse(readFileSync(join(dist, '../package.json'), 'utf8'));
  return Object.fromEntries(
    STORES.map((store) => [`nestjs-swarm/${store}`, join(dist, '..', exports[`./${store}`].default)]),
  );
}

/** Bundles the given applications with one version of the library. */
async function bundle(apps, library, target) {
  const { dist } = LIBRARIES[library];
  const bundled = await rolldown({
    input: Object.fromEntries(apps.map((file) => [file.replace(/\.js$/, ''), join(folder, file)])),
    platform: 'node',
    resolve: {
      alias: {
        ...storePaths(dist),
        'nestjs-swarm/opentelemetry': join(dist, 'opentelemetry/index.js'),
        'nestjs-swarm': join(dist, 'index.js'),
      },
    },
    onLog(level, log, tell) {
      // Nest has many optional dependencies that it loads lazily.
      if (log.code !== 'UNRESOLVED_IMPORT') tell(level, log);
    },
  });
  // Keep class names, because they're used as worker types.
  const { output } = await bundled.write({
    dir: target,
    keepNames: true,
    chunkFileNames: 'shared/[name].js',
  });
  const modules = output.flatMap(({ moduleIds = [] }) => moduleIds);
  for (const [name, other] of Object.entries(LIBRARIES)) {
    const isIn = modules.some((module) => module.startsWith(realpathSync(other.dist)));
    if (isIn !== (name === library)) throw new Error(`${target} must contain only the ${library} library`);
  }
}

// These come first, because the last bundle overwrites its inputs.
for (const [library, { apps }] of Object.entries(LIBRARIES))
  await bundle(apps, library, join(folder, library));
const files = readdirSync(folder).filter((file) => file.endsWith('.app.js'));
await bundle(
  files.filter((file) => !UPGRADED.includes(file) && file !== UNBUNDLED),
  'current',
  folder,
);
// Tells `test/tools/build.mjs` that the build has finished.
writeFileSync(join(folder, 'bundled'), '');
