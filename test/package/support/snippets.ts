// Finds the inline examples in the docs that no compiled code contains.
import { codeFiles, SKILL, textOf } from './pages.js';

const NAMES = `agents capacity collections concepts context dashboard databases delivery deployment errors events failures observability
  options partitions production quorums recipes schedule security services sleep state stores tasks testing tutorial upgrading workers`;

export const SNIPPET_PAGES: readonly string[] = [
  SKILL,
  ...NAMES.split(/\s+/).map((name) => `docs/${name}.md`),
];

/** A call with a literal or a function among its arguments. Without one, it only shows a signature. */
const EXAMPLE = /\w\((?!\)).*(['\d:]|=>)/;
/** Examples that leave something out, or that aren't code for this library. */
const NOT_COMPILABLE = /…|^static |^optimization\./;

/** Ignores what the formatter changes. */
const normalized = (code: string): string => code.replaceAll(/\s|;|,(?=\s*[)\]}])/g, '');

export function uncheckedSnippetsOf(page: string): string[] {
  const compiled = normalized([textOf('test/types/snippets.ts'), ...codeFiles([page]).values()].join(''));
  const prose = textOf(page).replaceAll(/^```.*?^```$/gms, '');
  return Array.from(prose.matchAll(/`([^`\n]+)`/g), ([, code = '']) => code).filter(
    (code) => EXAMPLE.test(code) && !NOT_COMPILABLE.test(code) && !compiled.includes(normalized(code)),
  );
}
