// Findings about state that can't be saved, or that has too few replicas.
import { briefly, listed, node, worker } from '../sentences.js';
import { sumOf } from '../swarm-picture.js';
import type { Finding, Sentence } from '../swarm-view.interface.js';
import { counted } from '../text/quantities.js';
import type { FindingsSource } from './findings-source.interface.js';

/** Reports the saves that fail although the store is available. An outage has a finding of its own. */
export function failedSaves({ reports }: FindingsSource): Finding[] {
  const all = [...reports].flatMap(([id, { store, failedSave }]) =>
    store?.reason === null && store.unsaved > 0 ? { id, count: store.unsaved, failedSave } : [],
  );
  if (all.length === 0) return [];
  const first = all.find(({ failedSave }) => failedSave)?.failedSave;
  const example: Sentence = first
    ? [' One of them is ', worker(first.name), `: ${briefly(first.reason)}`]
    : [];
  return [
    {
      level: 'act',
      title: `The state of ${counted(sumOf(all.map(({ count }) => count)), 'worker')} cannot be saved`,
      text: [
        'Saves are failing on ',
        ...listed(all.map(({ id }) => node(id))),
        ', and the workers’ replies wait for them.',
        ...example,
      ],
      remedy: [
        'Check the node’s log and the database, for example for locked rows. The saves are retried automatically.',
      ],
    },
  ];
}

/** Reports states with too few replicas. That's only a note while they're being replicated, or if one node hosts all workers. */
export function lackingReplicas({ picture, reports }: FindingsSource): Finding[] {
  const all = [...reports.values()].flatMap((report) => report.lackingReplicas ?? []);
  const [first] = all.sort((one, other) => other.unplaced - one.unplaced);
  if (!first) return [];
  const isAlone = picture.vitals.nodes.filter(({ hosting }) => hosting).length === 1;
  const example: Sentence = first.name === undefined ? [] : [' One of them is ', worker(first.name), '.'];
  return [
    {
      level: first.unplaced > 0 && !isAlone ? 'watch' : 'note',
      title: `The state of ${counted(sumOf(all.map(({ count }) => count)), 'worker')} has too few replicas`,
      text: ['If a node crashes now, these workers can lose acknowledged changes.', ...example],
      remedy: [
        first.unplaced > 0
          ? 'Add a node that provides the class, or use a store. If the log says that a node has no room for replicas, raise its maxBackupBytes.'
          : 'Nothing. The replicas are being rebuilt.',
      ],
    },
  ];
}
