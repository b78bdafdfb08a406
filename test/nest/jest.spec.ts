// Runs the tests and Jest settings from docs/guides/testing.md in an application from `nest new`. `run.mjs` sets up
// the folder that this spec runs in.
import { execFile } from 'node:child_process';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { KIT_ENV, kitSpecs } from '../package/support/kit-specs.js';
import { codeFiles, SKILL } from '../package/support/pages.js';

/** Inside the current folder, so that the application resolves that folder's packages. */
const APP = resolve('jest-app');
const TIMEOUT_MS = 170_000;

/** Jest has its own module registry, in which the library must find the application's class-transformer. */
const USERS_SPEC = `
import { ConflictException } from '@nestjs/common';
import { MessagePattern } from '@nestjs/microservices';
import { Exclude } from 'class-transformer';
import { SwarmWorker } from 'nestjs-swarm';
import { createTestWorker } from 'nestjs-swarm/testing';

class User {
  name = 'Ada';
  @Exclude() hash = 'secret';
}

@SwarmWorker()
class Account {
  @MessagePattern('owner') owner() { return new User(); }
  @MessagePattern('open') open() { throw new ConflictException(); }
}

it('hides fields, and keeps the classes of exceptions', async () => {
  const account = await createTestWorker(Account);
  expect(await account.ref.as({ id: 1 }).call('owner')).toEqual({ name: 'Ada' });
  await expect(account.ref.call('open')).rejects.toThrow(ConflictException);
  await account.close();
});
`;

const SPECS = kitSpecs().set('src/users.spec.ts', USERS_SPEC);

/** Makes the changes that docs/guides/testing.md lists for Jest. */
function forJest(code: string): string {
  return code
    .replace(/^import .* from 'vitest';\n/m, '')
    .replaceAll(/\bvi\./g, 'jest.')
    .replaceAll(/(from '\.[^']*)\.js'/g, "$1'");
}

type Settings = Record<string, unknown>;

const run = promisify(execFile);
const read = async (path: string) => JSON.parse(await readFile(path, 'utf8')) as Record<string, Settings>;
const write = (path: string, settings: Settings) => writeFile(path, JSON.stringify(settings));

beforeAll(async () => {
  await rm(APP, { recursive: true, force: true });
  const flags = ['--skip-install', '--skip-git', '--package-manager', 'npm'];
  await run(process.execPath, ['node_modules/@nestjs/cli/bin/nest.js', 'new', 'jest-app', ...flags]);
  const [, block = ''] =
    /^```json\n(\{ "jest": .*?)^```$/ms.exec(await readFile('docs/guides/testing.md', 'utf8')) ?? [];
  const manifest = await read(`${APP}/package.json`);
  const added = JSON.parse(block) as { readonly jest: Settings };
  await write(`${APP}/package.json`, { ...manifest, jest: { ...manifest['jest'], ...added.jest } });
  const workers = [
    ...codeFiles([
      'docs/start/quick-start.md',
      'docs/guides/workers.md',
      'docs/guides/lifecycle.md',
      'docs/guides/state.md',
      'docs/guides/reminders.md',
      'docs/guides/migrations.md',
      'docs/guides/testing.md',
      SKILL,
    ]),
  ].filter(([name]) => /^src\/(counters|orders|carts|boards|repeats|checkout)\/\w+\.worker\.ts$/.test(name));
  for (const [name, code] of [...workers, ...codeFiles(['docs/start/production.md']), ...SPECS]) {
    await mkdir(dirname(`${APP}/${name}`), { recursive: true });
    await writeFile(`${APP}/${name}`, forJest(code));
  }
}, TIMEOUT_MS);

afterAll(() => rm(APP, { recursive: true, force: true }));

it.each<[string, readonly string[], Settings]>([
  ['with the current compiler settings', [...SPECS.keys()], {}],
  [
    'with the compiler settings of Nest 11.1 and earlier',
    // The compiler settings only affect how packages are loaded, so two specs are enough.
    ['src/orders/fake-timers.spec.ts', 'src/users.spec.ts'],
    {
      module: 'commonjs',
      moduleResolution: undefined,
      resolvePackageJsonExports: undefined,
      esModuleInterop: undefined,
      isolatedModules: undefined,
    },
  ],
])(
  'runs the documented tests under Jest %s',
  async (_title, specs, changed) => {
    const settings = await read(`${APP}/tsconfig.json`);
    await write(`${APP}/tsconfig.json`, { compilerOptions: { ...settings['compilerOptions'], ...changed } });
    const { stderr } = await run(
      process.execPath,
      // Jest's default of five seconds is too short for a busy machine.
      [resolve('node_modules/jest/bin/jest.js'), '--runInBand', '--testTimeout=60000', ...specs],
      { cwd: APP, env: { ...process.env, ...KIT_ENV } },
    );
    expect(stderr).toContain(`Test Suites: ${specs.length} passed, ${specs.length} total`);
    expect(stderr).not.toContain('did not exit');
  },
  TIMEOUT_MS,
);
