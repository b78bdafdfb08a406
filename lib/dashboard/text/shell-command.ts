// Writes CLI commands for an operator to paste. A POSIX shell passes each name on unchanged, and runs no part of it.
import { visiblePartsWithin } from './unseen.js';

/** Returns a command about one worker. A flag with the value `true` takes no argument. */
export function commandText(
  command: string,
  name: string,
  flags: Readonly<Record<string, string | true>>,
): string {
  const words = name.startsWith('-')
    ? [flagsText(flags), '--', quoted(name)]
    : [quoted(name), flagsText(flags)];
  return ['nestjs-swarm', command, ...words].filter(Boolean).join(' ');
}

/** Returns only the flags of `commandText`. */
export function flagsText(flags: Readonly<Record<string, string | true>>): string {
  return Object.entries(flags)
    .map(([flag, value]) =>
      value === true ? `--${flag}` : `--${flag}${value.startsWith('-') ? '=' : ' '}${quoted(value)}`,
    )
    .join(' ');
}

function quoted(word: string): string {
  if (/^[\w:/.@-]+$/.test(word)) return word;
  if (!visiblePartsWithin(word).some(({ isDescription }) => isDescription))
    return `'${word.replaceAll("'", "'\\''")}'`;
  // Pages and terminals would show a description instead of an invisible character.
  const escaped = (letter: string): string =>
    Array.from(new TextEncoder().encode(letter), (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join(
      '',
    );
  return `$'${word.replaceAll(/[^\w:/.@-]/gu, escaped)}'`;
}
