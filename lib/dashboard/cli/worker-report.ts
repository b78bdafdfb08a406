// Formats a worker's details as text for `why`: its trouble, then its tasks and state, and its placement last.
import type { StateText } from '../../kernel/monitoring/state-text.interface.js';
import type { NameView } from '../swarm-view.interface.js';
import { clock } from '../text/quantities.js';
import { outlineOf, placementLevelOf, troubleOf } from '../text/worker-trouble.js';
import { taskLines } from './task-commands.js';
import { finding, sentence } from './terminal-text.js';

export function whyLines(found: NameView, now: number): string[] {
  const { answer, why, history, errors = [], state, taskCount } = found;
  const placement = [`${sentence(answer)}.`, sentence(why)];
  const mayRun = placementLevelOf(found) === undefined;
  const paragraphs = [
    mayRun ? [] : placement,
    troubleOf(found, now).flatMap(finding),
    part('Tasks', taskCount > 0 ? taskLines(found, now) : []),
    part(
      'Latest errors',
      errors.map(({ at, pattern, message }) => `${clock(at)}  ${pattern}: ${message}`),
    ),
    ...stateParts(
      state.content ?? { fault: 'the dashboard’s showState option is off' },
      outlineOf(found, now),
    ),
    mayRun ? placement : [],
    history.map((event) => `${clock(event.at)}  ${sentence(event.text)}`),
  ];
  return paragraphs.flatMap((lines) => (lines.length > 0 ? [''].concat(lines) : [])).slice(1);
}

function stateParts(content: StateText, outline: string): string[][] {
  if ('fault' in content) return [part('State', [`Cannot show it: ${content.fault}`])];
  return [
    part(`State (${outline})`, content.text?.split('\n')),
    part('Waiting in its outbox', content.outbox?.split('\n')),
  ];
}

function part(title: string, lines: readonly string[] = []): string[] {
  return lines.length > 0
    ? [sentence([title, ':']), ...lines.map((line) => sentence(['  ', line]).trimEnd())]
    : [];
}
