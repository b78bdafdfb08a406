// Renders the cluster's health. The most severe finding comes first, along with its remedy.
import type { Finding, OverviewView } from '../../swarm-view.interface.js';
import { clock } from '../../text/quantities.js';
import { LEVELS, load, verdict, worstOf } from '../../text/words.js';
import { type Content, h } from '../dom.js';
import { marked } from '../levels.js';
import { title } from '../parts.js';
import type { Situation } from '../situation.interface.js';
import { own, say, unbroken } from '../users-text.js';
import { isNew } from './first-steps.js';

export function verdictPart(overview: OverviewView, { isLost }: Situation): Content {
  const worst = worstOf(overview);
  const others = overview.findings.filter((finding) => finding !== worst);
  return h(
    'div',
    {},
    worst === undefined ? well(overview, isLost) : trouble(worst, overview, isLost),
    findingList('Other findings', others),
  );
}

export function findingList(label: string, findings: readonly Finding[]): Content {
  const items = findings.map((finding) =>
    h(
      'li',
      {},
      marked(finding.level),
      h('div', {}, h('h2', {}, own(finding.title)), h('p', {}, say(finding.text)), remedy(finding)),
    ),
  );
  return items.length > 0 && h('ul', { class: 'also', 'aria-label': label }, items);
}

function trouble(worst: Finding, { at }: OverviewView, isLost: boolean): Content {
  const word = worst.level === 'act' ? `${LEVELS.act}: action required` : LEVELS[worst.level];
  return h(
    'section',
    { class: 'verdict' },
    marked(worst.level, isLost ? `${LEVELS[worst.level]}, as of ${clock(at)}` : word),
    title(own(worst.title)),
    h('p', {}, say(worst.text)),
    remedy(worst),
  );
}

function well(overview: OverviewView, isLost: boolean): Content {
  const change = overview.events.find(({ kind }) => kind === 'node' || kind === 'quorum');
  const rest = isLost
    ? '. The current state is unknown.'
    : change === undefined
      ? '.'
      : `. No membership changes since ${clock(change.at)}.`;
  return h(
    'section',
    { class: 'verdict' },
    title(verdict(overview, isLost)),
    h(
      'p',
      {},
      isNew(overview) ? 'Follow these steps to run your first worker:' : [load(overview, isLost), rest],
    ),
  );
}

const remedy = (finding: Finding): Content =>
  finding.remedy.length > 0 &&
  h('p', { class: 'todo' }, h('b', {}, 'What to do: '), say(finding.remedy, unbroken));
