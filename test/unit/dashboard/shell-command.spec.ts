import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { parseCommandLine } from '../../../lib/dashboard/cli/command-line.js';
import { sentence } from '../../../lib/dashboard/cli/terminal-text.js';
import { commandText } from '../../../lib/dashboard/text/shell-command.js';

it('leaves plain names unquoted', () => {
  expect(commandText('skip', 'cart:7', { to: 'stock' })).toBe('nestjs-swarm skip cart:7 --to stock');
});

it.each([
  'two  words',
  " ann's ",
  '$(echo no) `echo no` *',
  '-x',
  "a\nb'\u202E",
  'größe!',
  '\\',
  'x'.repeat(500),
])('suggests a command that passes on the name %j', (name) => {
  const shown = sentence([commandText('skip', name, { to: name })]);
  const script = `nestjs-swarm() { printf '%s\\0' "$@"; }; ${shown}`;
  const args = execFileSync('bash', ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1);
  expect(parseCommandLine(args, {})).toMatchObject({ command: 'skip', subject: name, receiver: name });
});
