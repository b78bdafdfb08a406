// Mutations that let a worker's saved entries differ from those in its memory (guarantee P9).
import { LoggedReplica } from '../../../lib/kernel/durability/replicas/logged-replica.js';
import { StoreConnection } from '../../../lib/kernel/durability/connection/store-connection.js';
import { WorkerCollections } from '../../../lib/kernel/workers/collections/worker-collections.js';
import { retriedCalls } from '../runs/retried-calls.run.js';
import type { SimulatedHistory } from './histories.js';
import { replaceMethod, type Mutation } from './mutation.interface.js';

const CONTRADICTION = /^P9: .* instead of /;
const INCOMPLETE = /saved entries, but should have/;

const replicated: SimulatedHistory = {
  name: 'failures with replicated collections',
  run: (seed) => retriedCalls(seed, { hasCollections: true }, ['crash', 'cutLink']),
};

const stored: SimulatedHistory = {
  name: 'crashes with stored collections',
  run: (seed) => retriedCalls(seed, { hasCollections: true, hasStore: true }, ['crashHosts']),
};

export const collectionMutations: readonly Mutation[] = [
  {
    name: 'rolls back its plain fields, but not its collections',
    promise: CONTRADICTION,
    history: replicated,
    withinSeeds: 5,
    plant: () => replaceMethod(WorkerCollections, WorkerCollections.prototype.rollBack, () => undefined),
  },
  {
    name: 'confirms a delta without adding it to its replica',
    promise: INCOMPLETE,
    history: replicated,
    firstSeed: 2,
    withinSeeds: 5,
    plant: () =>
      replaceMethod<LoggedReplica, Parameters<LoggedReplica['append']>, void>(
        LoggedReplica,
        LoggedReplica.prototype.append,
        (replica, append, ...args) => (replica['log'].length === 0 ? append(...args) : undefined),
      ),
  },
  {
    name: 'leaves deleted entries in the store',
    promise: INCOMPLETE,
    history: stored,
    withinSeeds: 5,
    plant: () =>
      replaceMethod<StoreConnection, Parameters<StoreConnection['save']>, unknown>(
        StoreConnection,
        StoreConnection.prototype.save,
        (_, save, request) =>
          save({ ...request, entries: request.entries && { ...request.entries, deleted: [] } }),
      ),
  },
];
