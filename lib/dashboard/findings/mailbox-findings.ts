// Findings about workers whose messages have waited too long.
import { groupBy } from '../../common/collections/group-by.js';
import { node, seeAlso, worker } from '../sentences.js';
import type { Finding } from '../swarm-view.interface.js';
import { mailboxTroubleOf } from '../text/mailbox-trouble.js';
import type { FindingsSource } from './findings-source.interface.js';

/** Describes each type's worker with the longest wait. A paused type has a finding of its own. */
export function delayedWorkers({ picture, reports }: FindingsSource): Finding[] {
  const all = [...reports].flatMap(([id, report]) =>
    (report.delayedWorkers ?? [])
      .filter(({ type }) => picture.whyPaused(id, type) === undefined)
      .map((one) => Object.assign({ id }, one)),
  );
  all.sort((one, other) => other.waitedMs - one.waitedMs);
  return Array.from(
    groupBy(all, ({ type }) => type),
    ([type, [first, ...others]]): Finding => {
      const { level, text, remedy } = mailboxTroubleOf(first.name, first);
      const more = seeAlso(others.map(({ name }) => name));
      return {
        level,
        title: `${others.length > 0 ? `Several ${type} workers are` : `1 ${type} worker is`} stuck or too slow`,
        text: [worker(first.name), ' on ', node(first.id), ': ', ...text, ...more],
        remedy,
      };
    },
  );
}
