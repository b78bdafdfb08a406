import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { FrameKind } from '../../../lib/protocol/frame.js';

/** An identifier that a page mentions in backticks. */
interface Mention {
  /** A class, function, or constant, optionally with a member, such as `Router.call`. */
  readonly name: string;
  /** The path relative to `lib/`, if the page gives one: "`Router.call` (`kernel/messaging/router.ts`)". */
  readonly file: string | undefined;
}

const sources = new Map(
  readdirSync('lib', { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .map((path) => [path.replaceAll('\\', '/'), readFileSync(`lib/${path}`, 'utf8')]),
);

/** Returns an error message for each path or identifier that the page mentions but that doesn't exist. */
export function missingIn(page: string): string[] {
  const lines = readFileSync(page, 'utf8').split('\n');
  return lines.flatMap((line, index) =>
    problemsIn(line).map((problem) => `${page}:${index + 1} names ${problem}: correct this line`),
  );
}

/** Returns the classes that the page mentions without a path, and that aren't in the file of the same name. */
export function misplacedIn(page: string): string[] {
  const mentions = mentionsIn(readFileSync(page, 'utf8')).filter(({ file }) => file === undefined);
  return mentions
    .map(({ name }) => name)
    .filter((name) => {
      const [owner = ''] = name.split('.');
      const file = `/${owner.replaceAll(/(?<=.)[A-Z]/g, '-$&').toLowerCase()}.ts`;
      return ![...sources].some(([path, source]) => path.endsWith(file) && declares(source, name));
    });
}

function problemsIn(line: string): string[] {
  const paths = Array.from(line.matchAll(/`([\w.-]+(?:\/[\w.-]+)*(?:\.ts|\/))`/g), ([, path = '']) => path);
  return [
    ...paths
      .filter((path) => !existsSync(`lib/${path}`) && !existsSync(path))
      .map((path) => `\`${path}\`, which does not exist`),
    ...mentionsIn(line)
      .filter((mention) => !isDeclared(mention))
      .map(({ name, file = 'any file of lib' }) => `\`${name}\`, which is not declared in ${file}`),
  ];
}

/** Returns the identifiers that are followed by a path or are capitalized. Other code spans may be options or values. */
function mentionsIn(line: string): Mention[] {
  const spans = line.matchAll(/`([A-Za-z]\w*(?:\.\w+)?)(?:\(\))?`(?: \(`([\w./-]+\.ts)`\))?/g);
  return Array.from(spans, ([, name = '', file]) => ({ name, file })).filter(
    ({ name, file }) => file !== undefined || /^[A-Z]/.test(name),
  );
}

function isDeclared({ name, file }: Mention): boolean {
  if (file !== undefined) return declares(sources.get(file) ?? '', name);
  return name in FrameKind || [...sources.values()].some((source) => declares(source, name));
}

/** Relies on the formatter's layout: top-level declarations aren't indented, and members are indented by two spaces. */
function declares(source: string, name: string): boolean {
  const [owner = '', member = ''] = name.split('.');
  if (!source.includes(owner) || !source.includes(member)) return false;
  const start = `^(export )?(abstract |async )?(class|interface|type|const|function\\*?) ${owner}\\b`;
  const declaration = new RegExp(start, 'm').exec(source);
  if (!declaration || member === '') return declaration !== null;
  const [body = ''] = source.slice(declaration.index).split(/^}/m);
  return new RegExp(`^  ((private|static|async|readonly|get) )*\\*?${member}\\b`, 'm').test(body);
}
