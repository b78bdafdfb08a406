// A worker type's detail view. Shows its handlers, and lists its workers 50 at a time, filtered by name prefix.
import type { TypeDetails } from '../../http/answers.js';
import type { NameHit, TypeView } from '../../swarm-view.interface.js';
import { count, counted } from '../../text/quantities.js';
import { DURABILITY_LABELS, mayHaveSleeping, sleepingCount, STATUSES } from '../../text/words.js';
import { type Content, h } from '../dom.js';
import { marked, sign } from '../levels.js';
import { none, section, title } from '../parts.js';
import { view } from '../redraw.js';
import { table } from '../table.js';
import { nameLink, nodeLink, own, short } from '../users-text.js';
import { errorsTable, handlersTable, unreported } from './activity.js';
import type { View } from './view.interface.js';

const ERRORS_SHOWN = 5;

/** The current filter, and the cursor of each page visited so far. */
let search = { type: '', prefix: '', pages: [''] };

export const typeView: View<TypeDetails> = {
  request(type) {
    if (search.type !== type) search = { type, prefix: '', pages: [''] };
    const { prefix, pages } = search;
    return {
      of: 'type',
      query: { type, ...(prefix && { prefix }), ...(pages.at(-1) && { after: pages.at(-1) ?? '' }) },
    };
  },
  show({ type, names, activity }, situation, id) {
    const crumb = h('p', { class: 'crumb' }, h('a', { href: '#/types' }, 'Types'));
    if (type === null) return [crumb, title(short(id)), none('No node provides this worker type.')];
    const typed = (event: Event) => {
      search = { type: id, prefix: (event.target as HTMLInputElement).value, pages: [''] };
      view.reload();
    };
    return [
      crumb,
      title(own(id)),
      h(
        'p',
        { class: 'under' },
        `${counted(type.workers, 'worker')}${asleep(type)}, placed by `,
        own(type.placedBy),
        `. State: ${DURABILITY_LABELS[type.keptIn]}`,
      ),
      type.halted !== undefined &&
        h('p', { class: 'under' }, sign('act'), 'No quorum: ', own(type.halted), '.'),
      h(
        'div',
        { class: 'stack' },
        // During a deploy, the page may reconnect to a node that reports no activity.
        activity && section('Handlers', unreported(activity), handlersTable(activity.handlers, false)),
        activity &&
          section('Latest errors', errorsTable(activity.errors.slice(0, ERRORS_SHOWN), situation, true)),
        section(
          'Workers',
          h(
            'div',
            { class: 'field' },
            h('label', { for: 'begins' }, 'Filter by name prefix'),
            h('input', {
              id: 'begins',
              // The filter outlasts a visit to another view, which replaces this element.
              value: search.prefix,
              autocomplete: 'off',
              autocapitalize: 'off',
              spellcheck: 'false',
              oninput: typed,
            }),
          ),
          names.incomplete !== undefined && none(sign('watch'), own(names.incomplete)),
          names.names.length === 0
            ? names.incomplete === undefined && nothing(id)
            : [list(names.names, id), pagination(names.next, names.names.length)],
        ),
      ),
    ];
  },
};

function asleep({ sleeping }: TypeView): string {
  if (!mayHaveSleeping(sleeping)) return '';
  return ` awake and ${sleeping ? sleepingCount(sleeping) : 'an unknown number'} asleep`;
}

function nothing(type: string): Content {
  const { prefix } = search;
  if (prefix === '') return none('No ', own(type), ' workers are registered yet.');
  return none(
    'No ',
    own(type),
    ' worker has a name that starts with ',
    short(prefix),
    '. Names are case-sensitive.',
  );
}

function list(names: readonly NameHit[], type: string): Content {
  const columns = [{ title: 'Name' }, { title: 'Node' }, { title: 'Status' }];
  const rows = names.map(({ name, node, status }) => ({
    key: name,
    cells: [nameLink(name, 72), node === null ? 'none' : nodeLink(node), statusOf(status)],
  }));
  return table('names', `${type} workers`, columns, rows);
}

function statusOf(status: NameHit['status']): Content {
  if (status === 'running' || status === 'asleep') return STATUSES[status];
  return marked(status === 'paused' ? 'act' : 'watch', STATUSES[status]);
}

function pagination(next: string | undefined, shown: number): Content {
  const to = (label: string, after: readonly string[]) => {
    const press = () => {
      search = { ...search, pages: [...after] };
      view.reload();
    };
    return h('button', { class: 'more', type: 'button', onclick: press }, label);
  };
  const before = search.pages;
  if (next === undefined && before.length === 1) return undefined;
  return h(
    'p',
    { class: 'acts' },
    before.length > 1 && to('Back', before.slice(0, -1)),
    next !== undefined && to('Next', [...before, next]),
    h('span', { class: 'dim' }, `Page ${count(before.length)}: ${counted(shown, 'worker')}, sorted by name`),
  );
}
