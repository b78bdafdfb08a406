import { readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

const LIB = fileURLToPath(new URL('../../lib', import.meta.url));

/** The layers from top to bottom, as docs/internals/architecture.md lists them. Each may import only from those below it. */
const LAYERS = Array.from(
  readFileSync(join(LIB, '../docs/internals/architecture.md'), 'utf8').matchAll(/^\| `([\w/-]+)\/` \|/gm),
  ([, folder = '']) => folder,
);

function layerOf(path: string): string {
  const around = LAYERS.filter((layer) => path.startsWith(join(layer, sep)));
  return around.toSorted((one, other) => other.length - one.length)[0] ?? dirname(path);
}

interface Source {
  readonly path: string;
  readonly layer: string;
  readonly text: string;
}

const allSources: Source[] = readdirSync(LIB, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts'))
  .map((path) => ({ path, layer: layerOf(path), text: readFileSync(join(LIB, path), 'utf8') }));
const sources = allSources.filter(({ path }) => path.includes(sep));

function importsOf({ path, text }: Source): string[] {
  return [...text.matchAll(/(?:from |import\(?\s*)'(\.[^']+)'/g)].map(([, target]) =>
    relative(LIB, join(LIB, dirname(path), target ?? '')),
  );
}

describe('the folders of lib', () => {
  it('are all known', () => {
    expect(
      [...new Set(sources.map(({ layer }) => layer))].filter((layer) => !LAYERS.includes(layer)),
    ).toEqual([]);
  });

  it('import only from those below them', () => {
    const upward = sources.flatMap((source) =>
      importsOf(source)
        .filter((target) => target.includes(sep))
        .filter((target) => LAYERS.indexOf(layerOf(target)) < LAYERS.indexOf(source.layer))
        .map((target) => `${source.path} -> ${target}`),
    );
    expect(upward).toEqual([]);
  });

  it('have no import cycle between files, not even one of types', () => {
    const imports = new Map(
      allSources.map((source) => [source.path.replace(/\.ts$/, '.js'), importsOf(source)]),
    );
    const acyclic = new Set<string>();
    const visit = (path: string, chain: readonly string[]): void => {
      if (acyclic.has(path)) return;
      if (chain.includes(path)) expect.fail([...chain.slice(chain.indexOf(path)), path].join(' -> '));
      for (const target of imports.get(path) ?? []) visit(target, [...chain, path]);
      acyclic.add(path);
    };
    for (const path of imports.keys()) visit(path, []);
    expect(acyclic.size).toBeGreaterThanOrEqual(allSources.length);
  });

  it('hold no static mutable state in a class', () => {
    const found = sources.filter(({ text }) =>
      /^\s+(private |protected |public )?static (?!readonly)\w+( =|:)/m.test(text),
    );
    expect(found.map(({ path }) => path)).toEqual([]);
  });
});

it('declares no optional member in the interfaces that connect layers', () => {
  const wiring =
    /^(?:export )?interface (?!TestParts)(\w+(?:Parts|Layer|Components)|(?:Kernel|Membership)Options|MembershipListener|MonitoredNode|WorkerServices|Environment|Basics|Assembly)\b.*?^}/gms;
  const interfaces = sources
    .filter(({ layer }) => /^(kernel|nest)\//.test(layer))
    .flatMap(({ text }) => Array.from(text.matchAll(wiring)));
  const optional = interfaces.filter(([body]) => /^ {2}(readonly )?\w+\?[:(]/m.test(body));
  expect(interfaces.map(([, name]) => name)).toContain('RegistrationParts');
  expect(optional.map(([, name]) => name)).toEqual([]);
});

it('the library can be compiled to CommonJS, as Jest of a Nest 11 application does', () => {
  // A default import needs `esModuleInterop`, which older ones lack.
  const foreign = /\bimport\.meta\b|^(await|for await)\b|^import \w+(,| from)/m;
  const found = allSources.filter(({ text }) => foreign.test(text));
  expect(found.map(({ path }) => path)).toEqual([]);
});

it('loads the optional OpenTelemetry API only from its own entry point', () => {
  const users = allSources.filter(({ text }) => /from '(@|[./]+)opentelemetry\//.test(text));
  expect([...new Set(users.map(({ layer }) => layer))]).toEqual(['opentelemetry']);
});

it("the main entry doesn't load the stores, the dashboard, the test kit, the gateway, or OpenTelemetry", () => {
  const loaded = new Set(['index.ts']);
  for (const path of loaded) {
    const source = allSources.find((other) => other.path === path)!;
    const text = source.text.replaceAll(/^(import|export) type [^;]+;/gm, '');
    for (const target of importsOf({ ...source, text })) loaded.add(target.replace(/\.js$/, '.ts'));
  }
  expect(loaded).toContain(join('stores', 'worker-store.ts'));
  const optional =
    /^(dashboard|testing|opentelemetry|gateway|client)\b|\b(memory|postgres|redis|sqlite)-store\b/;
  expect([...loaded].filter((path) => optional.test(path))).toEqual([]);
});

describe('what Nest does not document', () => {
  it.each([
    ['deep imports', /from '@nestjs\/[\w-]+\//],
    ['the container', /\bNestContainer\b|\.container\b/],
    ['places in the order of hooks', /module\.distance\b|\bhooksPriority\b/],
    [
      'members of providers, modules and filters',
      /\b(getEnhancersMetadata|isDependencyTreeStatic|getProviderByKey|injectables|invokeCustomFilters)\b/,
    ],
  ])('is used in one folder: %s', (_, pattern) => {
    const users = allSources.filter(({ text }) => pattern.test(text));
    expect([...new Set(users.map(({ layer }) => layer))]).toEqual(['nest/internals']);
  });
});

it('declares no generator function inside a function, because only a major GC frees its hidden classes', () => {
  expect(
    allSources.filter(({ text }) => /^ +(async )?function\*/m.test(text)).map(({ path }) => path),
  ).toEqual([]);
});

describe('the kernel', () => {
  const kernel = sources
    .filter(({ layer }) => layer.startsWith('kernel/'))
    .map(({ path, text }) => ({ path, text: text.replaceAll(/^ *(\/\/|\/?\*).*$/gm, '') }));

  it('knows nothing of Nest', () => {
    expect(kernel.filter(({ text }) => text.includes("from '@nestjs/")).map(({ path }) => path)).toEqual([]);
  });

  it.each([
    ['time', /\b(Date\.now|performance\.now|new Date(?!\([^)])|process\.hrtime)\b/],
    // `WorkerContext` declares two methods with these names, and quotes them.
    ['timers', /(?<!['`])\b(setTimeout|setInterval|setImmediate|nextTick|queueMicrotask)\b(?!\(callback: )/],
    ['randomness', /\b(Math\.random|randomBytes|randomUUID)\b/],
    ['sockets', /from 'node:(net|tls|dgram|http)'/],
  ])('has no %s of its own', (_, pattern) => {
    expect(kernel.filter(({ text }) => pattern.test(text)).map(({ path }) => path)).toEqual([]);
  });
});

it('the client imports nothing but React, not even as types, and only the gateway imports ws', () => {
  const reached = new Set([join('client', 'index.ts'), join('client', 'react.ts')]);
  const packages: string[] = [];
  for (const path of reached) {
    const source = allSources.find((other) => other.path === path)!;
    for (const target of importsOf(source)) reached.add(target.replace(/\.js$/, '.ts'));
    for (const [, name] of source.text.matchAll(/from '([^.'][^']*)'|\b(?:NodeJS|Buffer|process)\./g))
      packages.push(`${basename(path)} -> ${name}`);
  }
  expect(packages).toEqual(['react.ts -> react']);
  const users = allSources.filter(({ text }) => text.includes("from 'ws'"));
  expect([...new Set(users.map(({ layer }) => layer))]).toEqual(['gateway']);
});
