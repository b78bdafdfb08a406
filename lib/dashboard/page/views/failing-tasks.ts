// The Tasks view: the cluster's failing tasks, grouped by error.
import { withoutIds } from '../../../common/errors/without-ids.js';
import type { FailingTasksView } from '../../swarm-view.interface.js';
import { count, counted } from '../../text/quantities.js';
import { causeOf, nounOf, statusOf, stepOf } from '../../text/task-progress.js';
import { levelOf } from '../../text/worker-trouble.js';
import { action, type Question } from '../actions.js';
import { type Content, h } from '../dom.js';
import { sign } from '../levels.js';
import { due, fold, none, title } from '../parts.js';
import type { Situation } from '../situation.interface.js';
import { table } from '../table.js';
import { nameLink, own, seen } from '../users-text.js';
import { keyOf } from './tasks-table.js';
import type { View } from './view.interface.js';

type Task = FailingTasksView['tasks'][number];

const SHOWN_TASKS = 5;
const COLUMNS = ['Worker', 'Key', 'Status', 'Failed attempts', 'Next run'].map((name) => ({ title: name }));

export const failingTasksView: View<FailingTasksView> = {
  request: () => ({ of: 'tasks', query: { cached: 'true' } }),
  show: ({ tasks, isComplete }, situation) => [
    title('Failing tasks'),
    h(
      'p',
      { class: 'under' },
      'Tasks, outbox messages, and projections whose last attempt failed, by error.',
    ),
    !isComplete &&
      h(
        'p',
        { class: 'under' },
        sign('watch'),
        'The list may be incomplete: it’s too long, a node didn’t reply, or a worker is parked.',
      ),
    isComplete && tasks.length === 0 && none('No task is failing.'),
    h(
      'div',
      { class: 'stack' },
      groupsOf(tasks).map(([id, group], index) => groupPart(id, group, index, situation)),
    ),
  ],
};

/** The order doesn't depend on the attempts, so that no button moves under the pointer. */
function groupsOf(tasks: readonly Task[]): Array<[string, Task[]]> {
  const groups = new Map<string, Task[]>();
  for (const one of tasks.toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }))) {
    const cause = withoutIds(causeOf(one).replaceAll(`"${one.key}"`, ''), one.name);
    const id = [levelOf(one), headingOf(one), cause].join('\n');
    if (!groups.get(id)?.push(one)) groups.set(id, [one]);
  }
  return [...groups].sort(([a], [b]) => a.localeCompare(b));
}

const headingOf = (one: Task): string =>
  `${one.type}: ${nounOf(one)}${stepOf(one) ? `, in “${one.step}”` : ''}`;

function groupPart(id: string, tasks: readonly Task[], index: number, situation: Situation): Content {
  const first = tasks[0]!;
  const [isOpen, more] = fold(id, `Show all ${count(tasks.length)}`);
  const rows = tasks.slice(0, isOpen ? undefined : SHOWN_TASKS).map((one) => ({
    key: `${one.name} ${one.key}`,
    cells: [nameLink(one.name), keyOf(one), statusOf(one), count(one.attempts), due(one.due, situation)],
  }));
  const ask = (): Question => ({
    title: `Retry ${counted(tasks.length, 'task')} now?`,
    lines: [own(headingOf(first)), own(causeOf(first)), 'Steps that have run aren’t repeated.'],
    yes: 'Retry',
    request: tasks.map(
      ({ name, task, key }) => `task?${new URLSearchParams({ action: 'retry', name, task, key })}`,
    ),
    said: {
      begun: 'Retrying…',
      done: `${counted(tasks.length, 'task is', 'tasks are')} being retried.`,
      failed: 'The request failed.',
      refused: 'The task is no longer failing.',
    },
  });
  return h(
    'section',
    { 'data-key': id },
    h('h2', {}, sign(levelOf(first)), h('bdi', {}, seen(headingOf(first))), ` (${count(tasks.length)})`),
    h('p', { class: 'cause' }, own(causeOf(first))),
    table(`failing-${index}`, headingOf(first), COLUMNS, rows, 'figures even'),
    h(
      'div',
      { class: 'acts' },
      situation.head.actions && action('Retry all…', situation, ask),
      tasks.length > SHOWN_TASKS && more,
    ),
  );
}
