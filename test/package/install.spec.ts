// An existing application, which has pinned an older Nest, installs the library and bundles it.
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'rolldown';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { NPM_SETTINGS, pack, versionsOf } from './support/fresh-app.js';
import { codeBelow, QUICK_START } from './support/pages.js';
import { run, runShell } from './support/run.js';

const MAIN = `
import * as fork from '@nestjs/class-transformer';
import { NestFactory } from '@nestjs/core';
import { MessagePattern } from '@nestjs/microservices';
import { Exclude } from 'class-transformer';
import { SwarmModule, SwarmRegistry, SwarmWorker } from 'nestjs-swarm';
import { postgresStore } from 'nestjs-swarm/postgres';

class Card { pin = 1234; }
fork.Exclude()(Card.prototype, 'pin');
class User { name = 'Ada'; hash = 'secret'; card = new Card(); }
Exclude()(User.prototype, 'hash');
class Account { owner() { return new User(); } }
Reflect.decorate([MessagePattern('owner')], Account.prototype, 'owner', Object.getOwnPropertyDescriptor(Account.prototype, 'owner'));
SwarmWorker()(Account);

const store = process.argv[2] && postgresStore({ connectionString: process.argv[2] });
const imports = [SwarmModule.forRoot({ discovery: [], store })];
const app = await NestFactory.createApplicationContext({ module: class App {}, imports, providers: [Account] }, { logger: ['warn'] });
console.log(JSON.stringify(await app.get(SwarmRegistry).ref('a', Account).as({ id: 1 }).call('owner')));
process.exit();
`;

const CHUNKS = 'node_modules/nestjs-swarm/dist/chunks';

let folder: string;
let app: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'nestjs-swarm-install-'));
  await mkdir((app = join(folder, 'app')));
  const others = await versionsOf(['class-transformer', 'reflect-metadata', 'rxjs']);
  const dependencies = {
    ...others,
    '@nestjs/class-transformer': '0.4.0',
    '@nestjs/common': '11.2.8',
    '@nestjs/core': '11.2.8',
  };
  await writeFile(join(app, 'package.json'), JSON.stringify({ name: 'pinned', dependencies }));
  await writeFile(join(app, 'main.mjs'), MAIN);
  await Promise.all([pack(join(folder, 'nestjs-swarm')), runShell('npm install', app, NPM_SETTINGS)]);
  for (const line of codeBelow(QUICK_START, '## Installation')[1]!.code.trim().split('\n'))
    await runShell(line, app, NPM_SETTINGS);
}, 300_000);

afterAll(() => rm(folder, { recursive: true, force: true }));

it("runs after the quick start's commands", async () => {
  expect(await run(process.execPath, ['main.mjs'], app)).toBe('{"name":"Ada","card":{}}\n');
});

it("hides fields in a bundle that has class-transformer's ES modules, as webpack's does", async () => {
  await build({
    input: join(app, 'main.mjs'),
    platform: 'node',
    external: [/^@nestjs\/(?!class-)/, 'rxjs', 'pg'],
    resolve: { mainFields: ['module', 'main'] },
    output: { file: join(app, 'bundle.mjs'), codeSplitting: false, keepNames: true },
  });
  expect(await run(process.execPath, ['bundle.mjs'], app)).toBe('{"name":"Ada","card":{}}\n');
});

it('fails to boot if a missing chunk keeps it from reading the decorators', async () => {
  for (const name of await readdir(join(app, CHUNKS))) {
    const chunk = join(app, CHUNKS, name);
    const source = await readFile(chunk, 'utf8');
    onTestFinished(() => writeFile(chunk, source));
    await writeFile(chunk, source.replace('import("class-transformer")', 'import("./689.js")'));
  }
  await expect(run(process.execPath, ['main.mjs'], app)).rejects.toThrow(
    "the decorators of class-transformer can't be read",
  );
});

it("says how to install a store's missing driver", async () => {
  await expect(run(process.execPath, ['main.mjs', 'postgres://unused'], app)).rejects.toThrow(
    'npm install pg',
  );
});
