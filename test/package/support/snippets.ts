// Finds the inline examples in the docs that no spec or code block contains.
import { PAGES, textOf } from './pages.js';

/** The specs that run inline examples. */
const SPECS = ['snippets', 'examples', 'client'].map((name) => `test/package/${name}.spec.ts`);

/** The API reference repeats the docstrings, and the other two pages quote other libraries. */
export const SNIPPET_PAGES = PAGES.filter((page) => !/\/(api|comparison|performance)\.md$/.test(page));

/** A call with a literal or a function among its arguments. Without one, it only shows a signature. */
const EXAMPLE = /\w\((?!\)).*(['\d:]|=>)/;
/** Examples that leave something out, or that aren't code for this library. */
const NOT_COMPILABLE = /…|^static |^optimization\.|^ValidationPipe/;

/** Ignores what the formatter changes. */
const normalized = (code: string): string => code.replaceAll(/\s|;|,(?=\s*[)\]}])/g, '');

export function uncheckedSnippetsOf(page: string): string[] {
  const compiled = normalized(
    [...SPECS.map(textOf), ...(textOf(page).match(/^```ts$.*?^```$/gms) ?? [])].join(''),
  );
  const prose = textOf(page).replaceAll(/^```.*?^```$/gms, '');
  return Array.from(prose.matchAll(/`([^`\n]+)`/g), ([, code = '']) => code).filter(
    (code) => EXAMPLE.test(code) && !NOT_COMPILABLE.test(code) && !compiled.includes(normalized(code)),
  );
}
