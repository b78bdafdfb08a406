// Tests the packed library against another Nest version: `npm run test:nest -- 11|12|newest [test files]`.
//
// `11` and `12` are the oldest supported versions, which the lock files in `test/nest/nest11/` and `nest12/` pin.
// `newest` has no lock file, so that it detects a Nest release that breaks the library.
//
// The packages are installed in a folder such as `build/nest11/`, so that modules resolve as they would in an
// application. There, `lib` links to the installed library, and the tests and samples are copies.
import { spawn } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const [version, ...files] = process.argv.slice(2);
const isNewest = version === 'newest';
const source = join(ROOT, `test/nest/nest${version}`);
if (!isNewest && !existsSync(join(source, 'package-lock.json'))) {
  throw new Error('pass newest, or a version that has a folder in test/nest/, such as 11 for nest11');
}
const folder = join(ROOT, 'build', isNewest ? 'nest-newest' : `nest${version}`);
const manifestIn = (path) => JSON.parse(readFileSync(join(path, 'package.json'), 'utf8'));
const library = manifestIn(ROOT);
const manifest = isNewest ? newestManifest() : manifestIn(source);
const NPM = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];

/** Returns a manifest with the library's highest peer ranges, and the repository's ranges for the tests' other packages. */
function newestManifest() {
  const highest = (ranges, names) =>
    Object.fromEntries(names.map((name) => [name, ranges[name].split(' || ').at(-1)]));
  const peers = ['@nestjs/common', '@nestjs/core', '@nestjs/microservices', 'reflect-metadata', 'rxjs'];
  const others = ['@nestjs/platform-express', '@nestjs/terminus', '@nestjs/testing'];
  return {
    private: true,
    dependencies: highest(library.peerDependencies, peers),
    devDependencies: highest(library.devDependencies, others),
  };
}

/** The tests that boot a Nest application or depend on Nest's behavior. */
const NEST_FACING = [
  'test/nest/version.spec.ts',
  ...(manifest.devDependencies.jest ? ['test/nest/jest.spec.ts'] : []),
  ...['common/errors', 'nest/pipeline', 'nest/module', 'nest/internals'].map((name) => `test/unit/${name}/`),
  ...[
    'collections/values',
    'collections/worker-collections',
    'handlers/dispatch-channel',
    'handlers/remote-failure',
    'reminders/reminders',
  ].map((name) => `test/unit/kernel/workers/${name}.spec.ts`),
  'test/unit/nest/jobs/job-explorer.spec.ts',
  'test/unit/testing/override-provider.spec.ts',
  'test/unit/testing/test-worker.spec.ts',
  'test/behavior/elixir/integration.spec.ts',
  'test/behavior/gateway/requests.spec.ts',
  'test/behavior/gateway/users.spec.ts',
  ...(manifest.devDependencies['@nestjs/platform-ws'] ? ['test/behavior/gateway/platforms.spec.ts'] : []),
];

const missing = NEST_FACING.filter((path) => !existsSync(join(ROOT, path)));
if (missing.length > 0) throw new Error(`there is no ${missing.join(', no ')}`);

/** Runs a program, and exits this process if it fails. */
async function step(title, cwd, program, args, env = {}) {
  console.log(`\n> Nest ${version}: ${title}`);
  const began = performance.now();
  const options = { cwd, stdio: 'inherit', shell: process.platform === 'win32' };
  const child = spawn(program, args, { ...options, env: { ...process.env, ...env } });
  const status = await new Promise((resolve) => {
    child.on('error', (error) => resolve(String(error)));
    child.on('close', (code, signal) => resolve(code ?? signal));
  });
  const seconds = ((performance.now() - began) / 1_000).toFixed(1);
  console.log(`  ${title}: ${status === 0 ? 'ok' : `FAILED (${status})`} in ${seconds} s`);
  if (status !== 0) process.exit(1);
}

function writeManifest() {
  // The samples are ES modules, and the demo runs these scripts. The library is already built, so `build`
  // does nothing.
  const scripts = { build: 'node --version', 'build:apps': 'tsc' };
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    join(folder, 'package.json'),
    JSON.stringify({ ...manifest, type: 'module', scripts }, null, 2),
  );
}

async function installLocked() {
  const lock = join(folder, 'package-lock.json');
  // npm writes node_modules/.package-lock.json once an install has completed.
  const isInstalled =
    existsSync(join(folder, 'node_modules/.package-lock.json')) &&
    existsSync(lock) &&
    readFileSync(lock).equals(readFileSync(join(source, 'package-lock.json')));
  writeManifest();
  if (isInstalled) return;
  rmSync(lock, { force: true });
  cpSync(join(source, 'package-lock.json'), lock);
  await step('install packages', folder, 'npm', ['ci', '--prefer-offline', ...NPM]);
}

/** Installs the newest packages, and then prints and pins their versions for the rest of the run. */
async function installNewest() {
  rmSync(folder, { recursive: true, force: true });
  writeManifest();
  await step('install packages', folder, 'npm', ['install', '--prefer-online', ...NPM]);
  for (const versions of [manifest.dependencies, manifest.devDependencies]) {
    for (const name of Object.keys(versions)) {
      versions[name] = manifestIn(join(folder, 'node_modules', name)).version;
      console.log(`  ${name} ${versions[name]}`);
    }
  }
  writeManifest();
}

/** Installs the packed library. npm fails if its peer ranges exclude this Nest version. */
async function installLibrary() {
  await step('build the library', ROOT, process.execPath, ['test/tools/build.mjs', '--library']);
  await step('pack the library', ROOT, 'npm', [
    'pack',
    '--silent',
    '--ignore-scripts',
    '--pack-destination',
    folder,
  ]);
  // npm wouldn't replace an earlier build that has the same version number.
  rmSync(join(folder, 'node_modules', library.name), { recursive: true, force: true });
  await step('install the library', folder, 'npm', [
    'install',
    '--no-save',
    '--prefer-offline',
    ...NPM,
    `./${library.name}-${library.version}.tgz`,
  ]);
}

function copy() {
  for (const name of ['build', 'docs', 'lib', 'sample', 'skills', 'test']) {
    rmSync(join(folder, name), { recursive: true, force: true });
  }
  // Unit tests import internal modules, which the bundle doesn't export. The Jest and package tests run the bundle.
  const modules = join(folder, 'node_modules/nestjs-swarm/modules');
  cpSync(join(ROOT, 'build/modules'), modules, { recursive: true });
  const isDeclaration = (path) => !/\.(js|map)$/.test(path);
  cpSync(join(modules, '../dist'), modules, { recursive: true, filter: isDeclaration });
  symlinkSync(modules, join(folder, 'lib'), 'junction');
  for (const name of ['README.md', 'docs', 'sample', 'skills', 'test']) {
    const filter = (path) => !path.endsWith('node_modules');
    cpSync(join(ROOT, name), join(folder, name), { recursive: true, filter });
  }
  for (const name of ['tsconfig.json', 'vitest.config.mjs']) {
    cpSync(join(ROOT, 'test/nest', name), join(folder, name));
  }
}

await (isNewest ? installNewest() : installLocked());
await installLibrary();
copy();
// Vitest comes from the repository, but the tests resolve their imports in the version's folder first.
const vitest = join(ROOT, 'node_modules/vitest/vitest.mjs');
const specs = files.length > 0 ? files : NEST_FACING;
await step('tests', folder, process.execPath, [vitest, 'run', ...specs]);
// See "Combinations" in test/README.md.
if (files.length === 0 && process.env.COMBINATIONS !== 'main') {
  const packageTest = ['run', '--project=processes', 'test/package/package.spec.ts'];
  if (manifest.devDependencies['@nestjs/graphql'])
    packageTest.push(
      ...['express', 'fastify', 'quick-start'].map((name) => `test/e2e/realtime/${name}.spec.ts`),
    );
  await step('package test', ROOT, process.execPath, [vitest, ...packageTest], {
    NEST_PACKAGES: folder,
  });
  await step('demo', folder, process.execPath, ['sample/01-device-fleet/demo.mjs']);
}
