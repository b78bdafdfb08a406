// Findings about registered workers that aren't running.
import { groupBy } from '../../common/collections/group-by.js';
import { REMEDIES } from '../../common/events/index.js';
import { briefly, node, remedyFor, seeAlso, worker } from '../sentences.js';
import { sumOf } from '../swarm-picture.js';
import type { Finding, Sentence } from '../swarm-view.interface.js';
import { counted } from '../text/quantities.js';
import type { FindingsSource } from './findings-source.interface.js';

export function blockedWorkers(source: FindingsSource): Finding[] {
  return failedByType(source, true).map(({ type, count, text }) => ({
    level: 'act',
    title: `${counted(count, `${type} worker is`, `${type} workers are`)} blocked after crashing two processes`,
    text: [...text, ' Calls to a blocked worker fail.'],
    remedy: [...remedyFor(REMEDIES['worker-blocked']), '.'],
  }));
}

/** Reports failed workers that are waiting to restart. */
export function failingWorkers(source: FindingsSource): Finding[] {
  return failedByType(source, false).map(({ type, count, text }) => ({
    level: 'watch',
    title: `${counted(count, `${type} worker`)} failed and ${count === 1 ? 'is' : 'are'} waiting to restart`,
    text,
    remedy: [
      'Fix the cause of the error, such as an unavailable database. Restarts are retried automatically.',
    ],
  }));
}

/** Reports the workers of former members that no node can take over. That can outlast the finding about their node. */
export function hostlessWorkers({ picture }: FindingsSource): Finding[] {
  return picture.vitals.types.flatMap(({ type, hosts }): Finding | [] => {
    const { waiting } = picture.sumOf((rows) => rows.type === type && !rows.isMember);
    if (hosts > 0 || waiting === 0) return [];
    return {
      level: 'watch',
      title: `${counted(waiting, `${type} worker has`, `${type} workers have`)} no node to run on`,
      text: ['No node that is up can host this type, so calls to these workers fail.'],
      remedy: ['Start a node that provides the class, or unregister the workers.'],
    };
  });
}

/** Adds up the nodes' failed workers, and describes the first. A paused type has a finding of its own. */
function failedByType(
  { picture, reports }: FindingsSource,
  isBlocked: boolean,
): Array<{ readonly type: string; readonly count: number; readonly text: Sentence }> {
  const all = [...reports].flatMap(([id, { failedWorkers = [] }]) =>
    failedWorkers
      .filter((one) => one.isBlocked === isBlocked && picture.whyPaused(id, one.type) === undefined)
      .map((one) => Object.assign({ id }, one)),
  );
  return Array.from(
    groupBy(all, ({ type }) => type),
    ([type, group]) => {
      const [{ id, reason }] = group;
      const [first, ...others] = group.flatMap(({ names }) => names);
      const more = seeAlso(others.slice(0, 4));
      const text = [worker(first!), ' on ', node(id), `: ${briefly(reason)}`, ...more];
      return { type, count: sumOf(group.map(({ count }) => count)), text };
    },
  );
}
