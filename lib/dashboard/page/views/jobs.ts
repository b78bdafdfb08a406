// The Jobs view: cron jobs, singletons, and upcoming reminders.
import type { JobsView, JobView } from '../../swarm-view.interface.js';
import { clock, counted } from '../../text/quantities.js';
import { visibleText } from '../../text/unseen.js';
import { action, type Question } from '../actions.js';
import { type Content, h } from '../dom.js';
import { sign } from '../levels.js';
import { due, none, reminderRow, section, title } from '../parts.js';
import type { Situation } from '../situation.interface.js';
import { table } from '../table.js';
import { nodeLink, own, short } from '../users-text.js';
import { lastRunInFull, strokes, unknownStatus } from './job-runs.js';
import type { View } from './view.interface.js';

export const jobsView: View<JobsView> = {
  request: () => ({ of: 'jobs' }),
  show: ({ jobs, singletons, reminders }, situation) =>
    h(
      'div',
      { class: 'stack' },
      h(
        'div',
        {},
        title('Jobs'),
        h(
          'p',
          { class: 'under' },
          'Each job runs on one node at a time. Times are in your browser’s time zone. Taller bars are longer runs.',
        ),
      ),
      section('Cron jobs', cronJobsTable(jobs, situation)),
      h(
        'div',
        { class: 'cols' },
        section('Singletons', singletonsTable(singletons)),
        section('Upcoming reminders', remindersPart(reminders, situation)),
      ),
    ),
};

function cronJobsTable(jobs: readonly JobView[], situation: Situation): Content {
  if (jobs.length === 0) return none('No cron jobs yet. Add @SwarmCron() to a method to see its runs here.');
  const { actions } = situation.head;
  const titles = ['Job', 'Next run', 'Last run', 'Recent runs', ...(actions ? ['Action'] : [])];
  const columns = titles.map((text) => ({ title: text, isTight: text === 'Action' }));
  const rows = jobs.map((job) => ({
    key: job.name,
    cells: [
      h(
        'div',
        {},
        h('b', { class: 'mono split' }, own(job.name)),
        h(
          'div',
          { class: 'dim' },
          h('code', {}, job.expression),
          job.timeZone !== null && ` ${job.timeZone}`,
        ),
      ),
      due(job.next, situation),
      h('div', {}, lastRunInFull(job)),
      strokes(job),
      actions && h('div', {}, runButton(job, situation)),
    ],
  }));
  return table('jobs', 'Cron jobs', columns, rows);
}

function runButton({ name }: JobView, situation: Situation): Content {
  const shown = visibleText(name);
  const ask = (): Question => ({
    title: 'Run this job now?',
    lines: [short(name), 'The job runs once on its node, in addition to its schedule.'],
    yes: 'Run',
    request: `run?${new URLSearchParams({ job: name })}`,
    said: {
      begun: `Starting ${shown}…`,
      done: `${shown} has started.`,
      failed: `Failed to start ${shown}.`,
      refused: 'A run is already in progress.',
    },
  });
  return action('Run now…', situation, ask);
}

function singletonsTable(singletons: JobsView['singletons']): Content {
  if (singletons.length === 0)
    return none('No singletons yet. Add @SwarmSingleton() to a method to keep it running on one node.');
  const columns = [{ title: 'Singleton' }, { title: 'Node' }, { title: 'Since' }];
  const rows = singletons.map(({ name, node, since, error, fault }) => ({
    key: name,
    cells: [
      h('b', { class: 'mono split' }, own(name)),
      [
        fault !== undefined ? unknownStatus(fault) : node === null ? 'not running' : nodeLink(node),
        error !== undefined && h('div', {}, sign('act'), 'Failed: ', own(error)),
      ],
      since === null ? '–' : clock(since),
    ],
  }));
  return table('singletons', 'Singletons', columns, rows, 'keep');
}

function remindersPart(reminders: JobsView['reminders'], situation: Situation): Content {
  const { next, withinHour, hasMore, fault } = reminders;
  if (fault !== undefined && next.length === 0) return none(`Could not load reminders: ${fault}`);
  if (next.length === 0) return none('No reminders are scheduled. Workers can schedule one with remind().');
  const columns = [{ title: 'Worker' }, { title: 'Pattern' }, { title: 'Due' }];
  return [
    table(
      'reminders',
      'Upcoming reminders',
      columns,
      next.map((reminder) => reminderRow(reminder, situation, true)),
    ),
    none(
      `${hasMore ? 'More than ' : ''}${counted(withinHour, 'worker')} with a reminder due in the next hour.`,
    ),
    fault !== undefined && none(`Could not load reminders from the store: ${fault}`),
  ];
}
