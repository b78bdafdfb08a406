import { readdirSync, readFileSync } from 'node:fs';
import { lstat, readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { waitUntil } from '../support/wait-until.js';
import { FreshApp } from './support/fresh-app.js';
import { importedBy } from './support/imports.js';
import { KIT_ENV, kitSpecs } from './support/kit-specs.js';
import { linksOf } from './support/links.js';
import { type Counted, QuickStart } from './support/quick-start.js';
import {
  codeBelow,
  codeFiles,
  CONTEXT_RECIPES,
  PAGES,
  READINGS_SERVICE,
  TABLE_PAGES,
} from './support/pages.js';
import { root, run } from './support/run.js';
import { ServerProcess } from './support/server-process.js';

/** Loaded with `require`, because `import` would first scan the whole file for exports. */
const ts = createRequire(import.meta.url)('typescript') as typeof import('typescript');

const SPECS = kitSpecs();

/**
 * An application can emit declarations too, so every type that is inferred from the API must be importable
 * from the package.
 */
const INFERRED = `
import { AlreadyRegisteredError, SwarmCluster, SwarmGroups, SwarmRegistry } from 'nestjs-swarm';

export class Report {
  constructor(
    private readonly cluster: SwarmCluster,
    private readonly groups: SwarmGroups,
    private readonly registry: SwarmRegistry,
  ) {}

  status = () => this.cluster.self.status;
  node = () => this.cluster.nodes()[0];
  events = () => [this.cluster.events$, this.registry.watch()] as const;
  rows = () => this.cluster.inspect().rows;
  links = () => this.cluster.inspect().transport;
  why = () => this.cluster.explain('a');
  outcomes = () => this.groups.multiCallSettled('a', 'b');
  drained = () => this.cluster.drain();
  holder = (error: unknown) => (error instanceof AlreadyRegisteredError ? error.ref : undefined);
}
`;

interface Manifest {
  readonly dependencies: Record<string, string>;
  readonly peerDependencies: Record<string, string>;
  readonly exports: Record<string, { readonly types: string } | string>;
}

describe('the packed library in a fresh application', () => {
  let app: FreshApp;
  let quickStart: QuickStart;
  let installed: string;
  const servers: ServerProcess[] = [];

  const manifest = async () =>
    JSON.parse(await readFile(join(installed, 'package.json'), 'utf8')) as Manifest;

  beforeAll(async () => {
    app = await FreshApp.create();
    // Other specs compile and run these pages, which need other packages.
    // tutorial.spec.ts follows docs/start/tutorial.md, whose files change from step to step.
    const testedElsewhere = new Set([
      ...TABLE_PAGES,
      'docs/guides/realtime.md',
      'docs/guides/presence.md',
      'docs/recipes/endpoints.md',
      'docs/recipes/connected-devices.md',
      'docs/guides/context.md',
      ...CONTEXT_RECIPES,
      'docs/start/tutorial.md',
    ]);
    const files = codeFiles(PAGES.filter((page) => !testedElsewhere.has(page)));
    // The quick start writes its own files. All other code in the docs is compiled along with them.
    const others = [...files].filter(([name]) => !name.startsWith('src/counters/'));
    await app.write([
      ...others,
      ...SPECS,
      // The build skips `.spec.ts` files, so compile a renamed copy of each.
      ...[...SPECS].map(([name, code]) => [name.replace('.spec.ts', '.compiled.ts'), code] as const),
      ['src/readings.service.ts', READINGS_SERVICE],
      ['src/report.ts', INFERRED],
    ]);
    quickStart = new QuickStart(app);
    installed = join(app.path, 'node_modules/nestjs-swarm');
  });

  afterAll(async () => {
    await Promise.all([...(quickStart?.processes ?? []), ...servers].map((server) => server.end()));
    await app?.remove();
  });

  it('contains only the build and the documentation', () => {
    const { files } = app.packed;
    const papers = files.filter((path) => !path.startsWith('dist/')).sort();
    const linked = PAGES.flatMap((page) => linksOf(page)).map(({ file }) => file);
    const assets = new Set(linked.filter((file) => /\.(png|svg|yml|json)$/.test(file)));
    const toCopy = ['src/ai-sdk.ts', 'web/use-durable-chat.ts'].map((file) => `sample/06-agent-chat/${file}`);
    expect(papers).toEqual(
      ['CHANGELOG.md', 'LICENSE', 'llms.txt', 'package.json', ...toCopy, ...assets, ...PAGES].sort(),
    );
    const strangers = files.filter((path) => path.startsWith('dist/') && !/\.(js|js\.map|d\.ts)$/.test(path));
    expect(strangers).toEqual([]);
  });

  it('has no links to files outside the package', () => {
    const { files } = app.packed;
    const links = files.filter((path) => path.endsWith('.md')).flatMap((page) => linksOf(page));
    expect(links.length).toBeGreaterThan(20);
    expect(links.filter(({ file }) => !files.includes(file))).toEqual([]);
  });

  it('works as the quick start describes', async () => {
    await quickStart.follow();
    const { answers, live } = quickStart;
    expect(answers.map(({ given }) => given)).toEqual(
      answers.map(({ told }) => ({ ...told, node: expect.stringMatching(/@127\.0\.0\.1:\d+$/) })),
    );
    expect(answers.map(({ given }) => given.total)).toEqual([1, 2, 3]);
    await waitUntil(() => live.given.includes('"total":3'), 'the live query emits the last total');
    expect(live.given.match(/^data: .*/gm)).toEqual([live.told, 'data: {"total":3}']);
  }, 300_000);

  it('installs from the tarball and imports only declared dependencies', async () => {
    expect((await lstat(installed)).isSymbolicLink()).toBe(false);
    const { dependencies, peerDependencies } = await manifest();
    const peers = ['node:', ...Object.keys(peerDependencies)];
    const declared = [...peers, ...Object.keys(dependencies)];
    expect(declared).toEqual(expect.arrayContaining(importedBy(join(installed, 'dist'), '.js')));
    // Declarations can't import our own dependencies, or users would have to install their types.
    expect(peers).toEqual(expect.arrayContaining(importedBy(join(installed, 'dist'), '.d.ts')));
  });

  it("resolves every entry point with TypeScript's node10 module resolution", async () => {
    const entries = Object.entries((await manifest()).exports).filter(
      ([, entry]) => typeof entry === 'object',
    );
    const options = { module: ts.ModuleKind.CommonJS, moduleResolution: ts.ModuleResolutionKind.Node10 };
    const found = entries.map(([entry]) => {
      const name = join('nestjs-swarm', entry);
      const file = join(app.path, 'src/main.ts');
      return ts.resolveModuleName(name, file, options, ts.sys).resolvedModule?.resolvedFileName;
    });
    expect(entries.length).toBeGreaterThan(1);
    expect(found).toEqual(
      entries.map(([, entry]) => typeof entry === 'object' && join(installed, entry.types)),
    );
  });

  it("keeps Node.js and Nest out of the browser's entry points", () => {
    const files = new Set(['index.js', 'react.js'].map((file) => join(installed, 'dist/client', file)));
    const packages = new Set<string>();
    for (const file of files)
      for (const { fileName } of ts.preProcessFile(readFileSync(file, 'utf8')).importedFiles) {
        if (fileName.startsWith('.')) files.add(join(file, '..', fileName));
        else packages.add(fileName);
      }
    expect([...packages]).toEqual(['react']);
  });

  it('has each source file in one bundled file, so that subpaths share their classes', () => {
    const sources = app.packed.files
      .filter((path) => path.endsWith('.js.map'))
      .flatMap((path) => {
        const map = JSON.parse(readFileSync(join(installed, path), 'utf8')) as { sources: string[] };
        return map.sources.map((source) => join(path, '..', source));
      });
    expect(sources).toContain(join('lib/common/errors/swarm.error.ts'));
    expect(sources).toHaveLength(new Set(sources).size);
  });

  it('has exactly the declarations that its entry points reach', async () => {
    const entries = Object.values((await manifest()).exports);
    const reached = new Set(entries.flatMap((entry) => (typeof entry === 'object' ? join(entry.types) : [])));
    for (const file of reached)
      for (const { fileName } of ts.preProcessFile(readFileSync(join(installed, file), 'utf8')).importedFiles)
        if (fileName.startsWith('.')) reached.add(join(file, '..', fileName.replace(/js$/, 'd.ts')));
    const packed = app.packed.files.filter((path) => path.endsWith('.d.ts'));
    expect(packed.filter((path) => !reached.has(join(path)))).toEqual([]);
  });

  it('accepts undefined for every optional setting', () => {
    const dist = join(installed, 'dist');
    const names = new Set(readFileSync(join(dist, 'index.d.ts'), 'utf8').match(/\b\w+Options\b/g));
    const interfaces = [...declarationsIn(dist).matchAll(/interface (\w+)[^{]*\{(.*?)^\}/gms)];
    const options = interfaces.filter(([, name = '']) => names.has(name));
    expect(options.length).toBeGreaterThan(10);
    const lines = options.flatMap(([, name, body = '']) =>
      body.split('\n').map((line) => `${name}: ${line}`),
    );
    // An option with an inline object type ends on the line of its closing brace.
    const mayBeLeftOut = lines.filter((line) => /^\w+: +(readonly \w+\?:.*[^{]$|\})/.test(line));
    expect(mayBeLeftOut.length).toBeGreaterThan(30);
    expect(mayBeLeftOut.filter((line) => !line.endsWith('| undefined;'))).toEqual([]);
  });

  it("keeps the quick start's counters when a process joins and then crashes", async () => {
    const [, one] = quickStart.processes;
    if (one === undefined) throw new Error('the quick start left no process running');
    const countAll = (kind: string) =>
      Promise.all(Array.from({ length: 20 }, (_, index) => one.post<Counted>(`counters/${kind}-${index}`)));
    const nodesOf = (counted: Counted[]) => new Set(counted.map(({ node }) => node));
    let last = await countAll('early');
    const [home] = nodesOf(last);
    expect(nodesOf(last)).toEqual(new Set([home]));

    // Some counters move to the new process and keep their totals.
    const two = await ServerProcess.start('dist/main', app.path);
    servers.push(two);
    await two.printed(/Nest application successfully started/);
    while (nodesOf(last).size === 1) {
      const next = await countAll('early');
      expect(next.map(({ total }) => total)).toEqual(last.map(({ total }) => total + 1));
      last = next;
    }

    // The counters of a killed process recover with their totals.
    const late = await countAll('late');
    expect(nodesOf(late).size).toBe(2);
    await two.end('SIGKILL');
    await one.printed(/is gone \((?!it has left|it is leaving)/);
    expect(await countAll('late')).toEqual(late.map(({ name }) => ({ name, node: home, total: 2 })));
    await one.end('SIGTERM');
  });

  it('passes the tests in docs/guides/testing.md and the skill', async () => {
    // The application's own Vitest config needs a plugin that isn't installed.
    await app.write([['own.config.mjs', 'export default {};']]);
    const printed = await app.command(
      `npx vitest run --config own.config.mjs --no-isolate --maxWorkers=1 ${[...SPECS.keys()].join(' ')}`,
      KIT_ENV,
    );
    expect(SPECS.size).toBeGreaterThan(4);
    expect(printed).toContain(`${SPECS.size} passed (${SPECS.size})`);
  });

  it('needs @opentelemetry/api only for nestjs-swarm/opentelemetry', async () => {
    const code = `import 'reflect-metadata';
      for (const entry of ['', '/testing', '/dashboard']) await import('nestjs-swarm' + entry);
      await import('nestjs-swarm/opentelemetry').catch((error) => console.log(error.message));`;
    const printed = await run(process.execPath, ['--input-type=module', '-e', code], app.path);
    expect(printed).toContain("Cannot find package '@opentelemetry/api'");
  });

  it("compiles the React example in docs/guides/client.md against the server's declarations", async () => {
    const [{ code = '' } = {}] = codeBelow('docs/guides/client.md', '## Using it from React');
    const compilerOptions = {
      module: 'esnext',
      moduleResolution: 'bundler',
      lib: ['ES2022', 'DOM'],
      types: [],
      paths: { 'react/jsx-runtime': [join(root, 'node_modules/@types/react/jsx-runtime.d.ts')] },
      jsx: 'react-jsx',
      strict: true,
      skipLibCheck: true,
      noEmit: true,
    };
    const unlisted = `// @ts-expect-error
      void client.worker<LobbyTicket>('').call('stats');`;
    await app.write([
      ['web/tsconfig.json', JSON.stringify({ compilerOptions })],
      ['web/src/chat.tsx', code + unlisted],
    ]);
    await app.command('npx tsc -p web');
  });

  it('installs in a frontend without Nest', async () => {
    await app.write([
      ['../frontend/package.json', '{}'],
      ['../frontend/.npmrc', 'omit=peer'],
    ]);
    await app.command(
      `cd ../frontend && npm install ../nestjs-swarm/*.tgz && node -e "import('nestjs-swarm/client')"`,
    );
    const packages = readdirSync(join(app.path, '../frontend/node_modules'), { recursive: true }).join();
    expect(packages).not.toMatch(/@nestjs.(common|core|microservices)|\brxjs\b.package/);
  });

  it('gives require and import the same module instance', async () => {
    const code = `require('reflect-metadata');
      const required = [require('nestjs-swarm'), require('nestjs-swarm/testing')];
      Promise.all([import('nestjs-swarm'), import('nestjs-swarm/testing')]).then((imported) =>
        console.log(...['SwarmModule', 'SwarmTestCluster'].map((name, index) =>
          typeof required[index][name] + ' ' + (required[index][name] === imported[index][name]))));`;
    const printed = await run(process.execPath, ['--input-type=commonjs', '-e', code], app.path);
    expect(printed).toBe('function true function true\n');
  });
});

/** Returns the concatenated `.d.ts` files in a folder. */
function declarationsIn(folder: string): string {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const declarations = files.filter((file) => file.endsWith('.d.ts'));
  return declarations.map((file) => readFileSync(join(folder, file), 'utf8')).join('\n');
}
