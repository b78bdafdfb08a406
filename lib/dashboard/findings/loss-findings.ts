// Notes about work that was lost in the last hour. Nothing of it is left in the current state, so the nodes count it.
import { groupBy } from '../../common/collections/group-by.js';
import { sumOf } from '../swarm-picture.js';
import type { Finding } from '../swarm-view.interface.js';
import { counted } from '../text/quantities.js';
import type { FindingsSource } from './findings-source.interface.js';

const REMEDY = ['Look for the reason on the Events page, or in the nodes’ logs.'];

export function droppedMessages({ reports }: FindingsSource): Finding[] {
  const count = sumOf(Array.from(reports.values(), ({ lastHour }) => lastHour.dropped));
  if (count === 0) return [];
  const title = `${counted(count, 'message was', 'messages were')} dropped in the last hour`;
  return [{ level: 'note', title, text: ['Dropped casts and publishes aren’t sent again.'], remedy: REMEDY }];
}

export function missedRuns({ reports }: FindingsSource): Finding[] {
  const all = [...reports.values()].flatMap((report) => report.missedRuns ?? []);
  return Array.from(
    groupBy(all, ({ job }) => job),
    ([job, group]) => ({
      level: 'note',
      title: `${job} missed ${counted(sumOf(group.map(({ count }) => count)), 'run')} in the last hour`,
      text: ['The job runs again at its next due time.'],
      remedy: REMEDY,
    }),
  );
}
