import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it, vi } from 'vitest';
import * as library from '../../lib/index.js';
import { resolveOptions } from '../../lib/nest/options/resolve-options.js';
import { documentedDeployment } from '../soak/deploy/support/manifest.js';
import { linksOf } from './support/links.js';
import { INTERNAL_PAGES, PAGES, QUICK_START, SKILL, tableRows, textOf } from './support/pages.js';
import { root, run } from './support/run.js';
import { SNIPPET_PAGES, uncheckedSnippetsOf } from './support/snippets.js';

/** Options that contain nested options. */
const GROUPS = new Set(['node', 'handoff', 'drain']);

/** Returns each event type in the source, with its sorted field names. */
function writtenEvents(): Array<[type: string, fields: string[]]> {
  const [, union = ''] = readFileSync(`${root}lib/common/events/swarm-event.ts`, 'utf8').split(
    'SwarmEventContent =',
  );
  return [...union.matchAll(/\{([^{}]*)\}/g)].map(([, body = '']) => {
    const fields = [...body.matchAll(/readonly (\w+)\??:/g)].map(([, field = '']) => field);
    const type = /readonly type: '([^']+)'/.exec(body)?.[1] ?? `a type is missing in {${body}}`;
    return [type, fields.filter((field) => field !== 'type').sort()];
  });
}

/**
 * Maps each module option to the `@default` in its docstring. Nested options have names such as `node.port`.
 */
function documentedOptions(): Map<string, string> {
  const source = readFileSync(`${root}lib/nest/options/swarm-options.ts`, 'utf8');
  const options = new Map<string, string>();
  for (const [, kind, body = ''] of source.matchAll(
    /interface Swarm(Node|Handoff|Drain|Module)Options \{(.*?)^\}/gms,
  )) {
    for (const [, doc = '', name = ''] of body.matchAll(/\/\*\*(.*?)\*\/\s+readonly (\w+)\?:/gs)) {
      if (GROUPS.has(name)) continue;
      const group = kind === 'Module' ? '' : `${kind?.toLowerCase()}.`;
      options.set(group + name, /@default (.*)/.exec(doc)?.[1] ?? '');
    }
  }
  return options;
}

it('lists exactly the module options, with their defaults, in docs/reference/options.md', () => {
  const table = tableRows('docs/reference/options.md', 'option');
  const told = new Map(table.map(([name = '', value = '']) => [name, value]));
  expect(table).toHaveLength(told.size);
  const documented = documentedOptions();
  expect([...told.keys()].sort()).toEqual([...documented.keys()].sort());
  for (const [name, value] of documented) {
    const plain = value.replaceAll('`', '');
    if (/^(\d+|true|false)\b|^\[\//.test(plain)) expect(told.get(name), name).toBe(plain);
  }
});

it('lists exactly the worker options in docs/reference/options.md', () => {
  const source = readFileSync(`${root}lib/nest/decorators/swarm-worker-options.ts`, 'utf8');
  const written = Array.from(source.matchAll(/^ {2}readonly (\w+)\?:/gm), ([, name]) => name);
  const told = tableRows('docs/reference/options.md', 'worker option').flatMap(([names = '']) =>
    names.split(', '),
  );
  expect(written.length).toBeGreaterThan(5);
  expect(told.sort()).toEqual(written.sort());
});

it('lists exactly the error classes, with their codes and statuses, in docs/reference/errors.md', () => {
  const told = tableRows('docs/reference/errors.md', 'class').map(([name, code, status]) => [
    name,
    code,
    status,
  ]);
  const written = readdirSync(`${root}lib/common/errors`).flatMap((file) => {
    const source = readFileSync(`${root}lib/common/errors/${file}`, 'utf8');
    const name = /export class (\w+)/.exec(source)?.[1];
    return name === undefined
      ? []
      : [[name, /readonly code\b[^;]*?(ERR_SWARM_\w+)/.exec(source)?.[1], statusIn(source)]];
  });
  expect(told.map(([name, code]) => [name, code]).sort()).toEqual(
    written.map(([name, code]) => [name, code]).sort(),
  );
  for (const [name, , status] of written) {
    if (status === undefined) continue;
    expect(told.find(([other]) => other === name)?.[2], name).toBe(status);
  }
  const exported = Object.keys(library).filter((name) => name.endsWith('Error') && name !== 'SwarmError');
  expect(told.map(([name]) => name).sort()).toEqual(exported.sort());
});

it('lists exactly the event types, with their fields and causes, in docs/reference/events.md', () => {
  const table = tableRows('docs/reference/events.md', 'type');
  const told = table.map(([type = '', fields = '']) => [type, (fields.match(/\w+/g) ?? []).sort()]);
  const written = writtenEvents();
  expect(written.length).toBeGreaterThan(20);
  expect(Object.fromEntries(told)).toEqual(Object.fromEntries(written));
  expect(told).toHaveLength(written.length);
  expect(table.filter(([, , when]) => when === undefined || when === '')).toEqual([]);
});

it('links only to files and headings that exist', () => {
  const samples = readdirSync(`${root}sample`).map((name) => `sample/${name}/README.md`);
  const pages = [
    ...PAGES,
    ...INTERNAL_PAGES,
    'llms.txt',
    'CHANGELOG.md',
    'CONTRIBUTING.md',
    'sample/README.md',
    'test/README.md',
    'test/simulation/README.md',
    ...samples.filter((page) => existsSync(root + page)),
  ];
  const links = pages.flatMap((from) => linksOf(from));
  expect(links.length).toBeGreaterThan(20);
  const broken = links.filter(({ file, anchor }) => {
    const path = `${root}${file}`;
    return !existsSync(path) || (anchor !== undefined && !anchorsOf(path).has(anchor));
  });
  expect(broken).toEqual([]);
});

it("names only pages that exist in the library's messages and comments", () => {
  const pages = readdirSync(`${root}lib`, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => textOf(`lib/${file}`).match(/\bdocs\/[\w/-]+\.md/g) ?? []);
  expect(pages.length).toBeGreaterThan(10);
  expect(pages.filter((page) => !PAGES.includes(page) && !INTERNAL_PAGES.includes(page))).toEqual([]);
});

describe('the README', () => {
  it('stays below 9 KB', () => {
    expect(Buffer.byteLength(textOf('README.md'))).toBeLessThan(9_000);
  });

  it('installs the same package as the quick start', () => {
    const command = /^npm install \S*nestjs-swarm\S*/m.exec(textOf('README.md'))?.[0];
    expect(textOf(QUICK_START).split('\n')).toContain(command);
  });
});

describe('the guides and the pages for operators', () => {
  const guides = PAGES.filter((page) => page.startsWith('docs/guides/'));
  const operating = PAGES.filter((page) => page.startsWith('docs/operate/'));
  const above = (pages: string[], bytes: number) =>
    pages.filter((page) => Buffer.byteLength(textOf(page)) > bytes);

  it('stay within 18 KB and 8 KB', () => {
    expect([...above(guides, 18_000), ...above(operating, 8_000)]).toEqual([]);
  });

  it('name no release', () => {
    const pages = [...guides, ...operating];
    expect(pages.filter((page) => /(?<![\d.])0\.[1-9]\d*\.\d/.test(textOf(page)))).toEqual([]);
  });

  it('show code within the first 15 lines of each guide', () => {
    expect(guides.filter((page) => !textOf(page).split('\n', 15).join().includes('```'))).toEqual([]);
  });

  it('end each guide with its limits', () => {
    expect(
      guides.filter(
        (page) =>
          textOf(page)
            .match(/^## .+/gm)
            ?.at(-1) !== '## Limits',
      ),
    ).toEqual([]);
  });
});

it('leads to a first application in under 50 KB', () => {
  const path = 'docs/start/first-application.md';
  const parts = linksOf(path)
    .filter(({ file }) => file !== 'docs/README.md')
    .map(({ file, anchor }) => {
      if (anchor === undefined) return textOf(file);
      return textOf(file)
        .split(/^(?=#+ )/m)
        .find((section) => anchorOf(/^#+ (.+)/.exec(section)![1]!) === anchor)!;
    });
  expect(parts.length).toBeGreaterThan(9);
  expect(Buffer.byteLength([textOf(path), ...parts].join(''))).toBeLessThan(50_000);
});

it('generates llms.txt from an index that lists every page', async () => {
  const text = await run(process.execPath, ['test/tools/docs/llms-txt.mjs', '--print'], root);
  expect(textOf('llms.txt'), 'run `npm run docs`').toBe(text);
  const listed = new Set(['README.md', 'docs/README.md', ...linksOf('llms.txt').map(({ file }) => file)]);
  expect(PAGES.filter((page) => !listed.has(page))).toEqual([]);
});

describe('the skill', () => {
  it('has the front matter that the Agent Skills format requires', () => {
    // In YAML, a plain value can't contain a colon that is followed by a space.
    const [, name, description] =
      /^---\nname: (.+)\ndescription: (\w(?:(?!: | #).)*)\n/.exec(textOf(SKILL)) ?? [];
    expect(SKILL).toBe(`skills/${name}/SKILL.md`);
    expect(description?.length).toBeLessThanOrEqual(1_024);
  });

  it('has the six rules of docs/start/concepts.md', () => {
    const rulesOf = (page: string) =>
      Array.from(textOf(page).matchAll(/^\d\. \*\*(.+?)\*\*/gm), ([, rule = '']) =>
        rule.replace(/\[(.+)\]\(.+\)/, '$1'),
      );
    expect(rulesOf(SKILL)).toHaveLength(6);
    expect(rulesOf(SKILL)).toEqual(rulesOf('docs/start/concepts.md'));
  });

  // Users copy the skill out of the package, so it can't have relative links.
  it('names only pages that exist', () => {
    const pages = Array.from(textOf(SKILL).matchAll(/`([\w/-]+\.(?:md|yml))`/g), ([, page]) => page);
    expect(pages.length).toBeGreaterThan(10);
    expect(pages.filter((page) => !existsSync(`${root}docs/${page}`))).toEqual([]);
    expect(linksOf(SKILL)).toEqual([]);
  });
});

it('has a test for each inline example', () => {
  expect(SNIPPET_PAGES.flatMap(uncheckedSnippetsOf), 'add these to test/package/snippets.spec.ts').toEqual(
    [],
  );
});

it('lists every source folder in docs/internals/architecture.md', () => {
  const foldersIn = (path: string): string[] =>
    readdirSync(`${root}lib/${path}`, { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => `${path}${name}/`)
      .flatMap((folder) => {
        if (['common/', 'kernel/', 'nest/'].includes(folder)) return foldersIn(folder);
        return ['kernel/workers/', 'kernel/durability/'].includes(folder)
          ? [folder].concat(foldersIn(folder))
          : folder;
      });
  const told = tableRows('docs/internals/architecture.md', 'folder').map(([name]) => name);
  expect(told.sort()).toEqual(foldersIn('').sort());
});

/** Returns the HTTP status that an error class passes to `super()`, if it's a literal. */
function statusIn(source: string): string | undefined {
  return /super\([\s\S]*?,\s*(\d{3})\b/.exec(source)?.[1];
}

/** Returns the anchor that GitHub generates for a heading. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\w\- ]/g, '')
    .replaceAll(' ', '-');
}

function anchorsOf(path: string): Set<string> {
  const headings = readFileSync(path, 'utf8').matchAll(/^#+ (.+)$/gm);
  return new Set(Array.from(headings, ([, heading = '']) => anchorOf(heading)));
}

it('documents a Deployment whose grace period covers the drain and whose probe detects a shutdown in time', () => {
  vi.stubEnv('KUBERNETES_SERVICE_HOST', '10.96.0.1');
  const { kernel, noticeMs } = resolveOptions({ cluster: 'shop' }).resolved!;
  vi.unstubAllEnvs();
  const { terminationGracePeriodSeconds = 0, containers } = documentedDeployment().spec.template.spec;
  const { periodSeconds = 10, failureThreshold = 3 } = containers[0].readinessProbe;
  expect(terminationGracePeriodSeconds * 1_000).toBeGreaterThan(kernel.drain.timeoutMs);
  expect(periodSeconds * failureThreshold * 1_000).toBeLessThan(noticeMs);
});
