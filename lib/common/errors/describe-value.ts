import { types } from 'node:util';
import { truncate } from './truncate.js';
import { INDESCRIBABLE } from './thrown.js';

/** The maximum length of a value's description. Longer descriptions are truncated. */
const MAX_CHARACTERS = 64;

/** Returns a short, single-line description of an invalid value for use in an error message. Never throws. */
export function describeValue(value: unknown): string {
  try {
    return typeof value === 'string' ? quoted(value) : truncate(described(value), MAX_CHARACTERS);
  } catch {
    return INDESCRIBABLE;
  }
}

/** Quotes a string and escapes invisible characters, a common cause of errors in text copied from the web. */
function quoted(text: string): string {
  return JSON.stringify(truncate(text, MAX_CHARACTERS)).replaceAll(
    /[\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\u00ad]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function described(value: unknown): string {
  if (typeof value === 'function') return `the function ${value.name || '(anonymous)'}`;
  if (Array.isArray(value)) return 'an array';
  if (typeof value === 'bigint') return `${value}n`;
  if (types.isMap(value)) return 'a Map';
  if (types.isSet(value)) return 'a Set';
  if (types.isRegExp(value)) return String(value);
  return typeof value === 'object' && value !== null ? 'an object' : String(value);
}
