// Builds sentences that contain links to nodes and workers. Links are separate parts rather than markup, so
// user-supplied text is never parsed as HTML.
import { truncate } from '../common/errors/truncate.js';
import type { Sentence } from './swarm-view.interface.js';

const BRIEF_CHARS = 300;

type Part = Sentence[number];

export const node = (id: string): Part => ({ node: id });
export const worker = (name: string): Part => ({ name });

/** Joins parts into a list: `a`, `a and b`, or `a, b, c, and 5 others`. */
export function listed(parts: readonly Part[], shown = 4): Sentence {
  const rest = parts.length > shown ? parts.length - shown + 1 : 0;
  const all = rest > 0 ? [...parts.slice(0, shown - 1), `${rest} others`] : parts;
  const beforeLast = all.length > 2 ? ', and ' : ' and ';
  return all.flatMap((part, index) =>
    index === 0 ? [part] : [index === all.length - 1 ? beforeLast : ', ', part],
  );
}

/** Returns a sentence that names more workers with the same problem, or nothing if there are none. */
export function seeAlso(names: readonly string[]): Sentence {
  return names.length > 0 ? [' See also ', ...listed(names.map(worker)), '.'] : [];
}

/** Capitalizes the text and adds a period if it has no closing punctuation. */
export function sentenceOf(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?…]$/.test(text) ? '' : '.'}`;
}

/** Like `sentenceOf`, for an error in a list. Its worker's own finding has the full text. */
export function briefly(error: string): string {
  return sentenceOf(truncate(error, BRIEF_CHARS));
}

/** Converts occurrences of the given node IDs in `text` into links. */
export function withNodes(text: string, ids: readonly string[]): Sentence {
  const known = new Set(ids);
  const parts = ids.length === 0 ? [text] : text.split(anyOf(ids));
  return parts.filter((part) => part !== '').map((part) => (known.has(part) ? node(part) : part));
}

/**
 * Returns a pattern that matches any of the IDs. Longer IDs come first, because one may be a prefix of
 * another.
 */
function anyOf(ids: readonly string[]): RegExp {
  const longestFirst = [...ids].sort((a, b) => b.length - a.length);
  return new RegExp(`(${longestFirst.map((id) => id.replaceAll(/[.*+?^${}()|[\]\\]/g, '\\$&')).join('|')})`);
}

/**
 * Converts an entry of `REMEDIES` into a sentence. Node fields in backticks become node links, and Markdown
 * links become plain text.
 *
 * @param fields node IDs by field name, such as `{ node: 'api-1@10.0.0.5:7946' }`
 */
export function remedyFor(
  remedy: string,
  fields: Readonly<Record<string, string | undefined>> = {},
): Sentence {
  const parts = remedy.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1').split('`');
  return parts
    .map((part, index) => {
      const value = index % 2 === 1 ? fields[part] : undefined;
      return value === undefined ? part : node(value);
    })
    .filter((part) => part !== '')
    .reduce<Part[]>(joinTexts, []);
}

function joinTexts(parts: Part[], part: Part): Part[] {
  const last = parts.at(-1);
  if (typeof last === 'string' && typeof part === 'string') parts[parts.length - 1] = last + part;
  else parts.push(part);
  return parts;
}
