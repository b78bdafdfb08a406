// Mutations in the protection against workers that crash one process after another.
import type { Row } from '../../../lib/kernel/registry/row.js';
import { ProcessCrashes } from '../../../lib/kernel/supervision/process-crashes.js';
import { OwnRows } from '../../../lib/kernel/registry/own-rows.js';
import type { HandoffParts } from '../../../lib/kernel/handoff/handoff-parts.js';
import { Rebalancer } from '../../../lib/kernel/handoff/rebalancer.js';
import type { RowContent } from '../../../lib/protocol/row-content.js';
import { poisoned } from './histories.js';
import { replaceMethod, type Mutation } from './mutation.interface.js';

const TOO_MANY = /has ended \d+ processes/;
const TOO_SOON = /has ended two processes within/;

export const poisonMutations: readonly Mutation[] = [
  {
    name: "doesn't record which worker crashed its process",
    promise: TOO_MANY,
    history: poisoned,
    withinSeeds: 1,
    plant: () =>
      replaceMethod(ProcessCrashes, ProcessCrashes.prototype['recordUncaughtError'], () => undefined),
  },
  {
    name: "forgets a worker's crash count when it takes the worker over",
    promise: TOO_MANY,
    history: poisoned,
    withinSeeds: 1,
    plant: () =>
      replaceMethod<OwnRows, [RowContent], Row>(OwnRows, OwnRows.prototype['track'], (_, track, content) =>
        track({ ...content, crashes: undefined }),
      ),
  },
  {
    name: 'immediately restarts a worker that crashed a process',
    promise: TOO_SOON,
    history: poisoned,
    withinSeeds: 1,
    plant: () =>
      replaceMethod<ProcessCrashes, [Row], boolean>(
        ProcessCrashes,
        ProcessCrashes.prototype['delaysStart'],
        (_, holdsBack, row) => row.crashes?.count !== 1 && holdsBack(row),
      ),
  },
  {
    name: 'moves a worker during its crash backoff',
    promise: TOO_SOON,
    history: poisoned,
    withinSeeds: 10,
    plant() {
      let isMoving = false;
      replaceMethod<{ readonly parts: HandoffParts }, [Row], void>(
        Rebalancer,
        Rebalancer.prototype['checkPlacement'],
        ({ parts }, consider, row) => {
          isMoving = parts.placements.ownerOf(row.name, row.type) !== parts.self;
          consider(row);
          isMoving = false;
        },
      );
      replaceMethod<ProcessCrashes, [Row], boolean>(
        ProcessCrashes,
        ProcessCrashes.prototype['delaysStart'],
        (_, holdsBack, row) => !isMoving && holdsBack(row),
      );
    },
  },
];
