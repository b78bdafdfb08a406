// Loads the packages of `test/support/clients/`, which `node test/support/clients/install.mjs` installs.
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

/** The base for paths in the repository. A relative path would be wrong in the compiled applications and benchmarks. */
export const ROOT = pathToFileURL(createRequire(import.meta.url).resolve('nestjs-swarm/package.json'));
const FOLDER = new URL('build/clients/', ROOT);

/** True if the tests that need these packages should run. With `CI=true`, they fail if the packages are missing. */
export const hasClients = process.env['CI'] === 'true' || existsSync(new URL('prisma-client', FOLDER));

/** Loads or resolves one of the packages. They have no types here, because the quick suite doesn't install them. */
export const requireClient = createRequire(new URL('package.json', FOLDER));
