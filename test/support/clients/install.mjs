// Installs this folder's packages in `build/clients/`, and generates a Prisma client there. Does nothing if that's
// up to date. They aren't development dependencies, because Prisma's install script downloads from outside the registry.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const source = fileURLToPath(new URL('.', import.meta.url));
const folder = fileURLToPath(new URL('../../../build/clients/', import.meta.url));
const isCurrent = (name) =>
  existsSync(join(folder, name)) && readFileSync(join(folder, name)).equals(readFileSync(join(source, name)));

if (!['package-lock.json', 'schema.prisma'].every(isCurrent) || !existsSync(join(folder, 'prisma-client'))) {
  rmSync(folder, { recursive: true, force: true });
  cpSync(source, folder, { recursive: true });
  const options = { cwd: folder, stdio: 'inherit' };
  const flags = ['--prefer-offline', '--ignore-scripts', '--loglevel=error'];
  execFileSync('npm', ['ci', ...flags], { ...options, shell: process.platform === 'win32' });
  // Generating doesn't run the schema engine. Naming any file keeps the CLI from downloading it.
  const env = { ...process.env, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: process.execPath };
  execFileSync(process.execPath, ['node_modules/prisma/build/index.js', 'generate'], { ...options, env });
}
