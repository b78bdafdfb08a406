// Mutations in how a node finds out that it's unfit, and steps aside (guarantee P16).
import { ClockComparison } from '../../../lib/kernel/cluster/clock-comparison.js';
import { Fitness } from '../../../lib/kernel/cluster/fitness.js';
import { Placements } from '../../../lib/kernel/distribution/placements.js';
import { PeerStores, type ProbeResult } from '../../../lib/kernel/durability/connection/peer-stores.js';
import { RosterSides } from '../../../lib/kernel/durability/roster/roster-sides.js';
import { StoreComparison } from '../../../lib/kernel/durability/connection/store-comparison.js';
import { StoreConnection } from '../../../lib/kernel/durability/connection/store-connection.js';
import { StoreRequests } from '../../../lib/kernel/durability/connection/store-requests.js';
import { OutgoingMoves } from '../../../lib/kernel/handoff/outgoing-moves.js';
import type { HandoffParts } from '../../../lib/kernel/handoff/handoff-parts.js';
import type { NodeFault } from '../../../lib/protocol/node-info.js';
import type { Outcome } from '../runs/outcome.js';
import {
  flappingFault,
  joinBesidePausedWriter,
  type NodeFaultName,
  ownFault,
  sharedFault,
  slowDatabase,
  unsavedCasts,
  wrongClockJoins,
} from '../runs/unfit-nodes.run.js';
import type { SimulatedHistory } from './histories.js';
import { type Mutation, replaceGetter, replaceMethod } from './mutation.interface.js';

function historyOf(
  run: (seed: number, fault: NodeFaultName) => Promise<Outcome>,
  fault: NodeFaultName,
): SimulatedHistory {
  return { name: `${run.name} with ${fault}`, run: (seed) => run(seed, fault) };
}

export const unfitMutations: readonly Mutation[] = [
  {
    name: 'places workers on an unfit node',
    promise: /^P16: the unfit node kept/,
    history: historyOf(ownFault, 'clockAhead'),
    withinSeeds: 1,
    plant: () => replaceMethod(Placements, Placements.prototype.faultOf, () => undefined),
  },
  {
    name: 'waits for its statements to time out after it has stepped aside',
    promise: /^P16: replies were/,
    history: historyOf(ownFault, 'hangingStatements'),
    withinSeeds: 4,
    plant: () => replaceMethod(StoreConnection, StoreConnection.prototype.abandonRequests, () => undefined),
  },
  {
    name: "doesn't abandon its hanging saves",
    promise: /^P16: replies were/,
    history: historyOf(ownFault, 'hangingStatements'),
    withinSeeds: 4,
    plant: () =>
      replaceMethod<unknown, Parameters<StoreRequests<{ name: string }, unknown>['abandon']>, void>(
        StoreRequests,
        StoreRequests.prototype.abandon,
        (_, abandon, errorFor) =>
          errorFor({ name: '' }).operation === 'save' ? undefined : abandon(errorFor),
      ),
  },
  {
    name: 'restarts an unsaved worker when it steps aside',
    promise: /^P16: casts were lost/,
    history: historyOf(unsavedCasts, 'refusedStatements'),
    withinSeeds: 3,
    plant: () =>
      replaceMethod<OutgoingMoves, Parameters<OutgoingMoves['move']>, void>(
        OutgoingMoves,
        OutgoingMoves.prototype.move,
        (moves, move, row, ...rest) => {
          const { host, supervisor } = moves['parts'] as unknown as HandoffParts;
          if (host.stateOf(row.name)?.isSaved === false) supervisor.stepAside(row);
          move(row, ...rest);
        },
      ),
  },
  {
    name: 'assumes that its peers can use the store',
    promise: /^P16: a shared fault moved/,
    history: historyOf(sharedFault, 'refusedStatements'),
    withinSeeds: 3,
    plant: () => replaceMethod(PeerStores, PeerStores.prototype.probe, async () => Infinity),
  },
  {
    name: 'steps aside if it recovers last from a shared outage',
    promise: /^P16: a shared fault moved/,
    history: historyOf(sharedFault, 'refusedStatements'),
    withinSeeds: 6,
    plant: () =>
      replaceMethod<StoreComparison, [boolean, readonly ProbeResult[]], void>(
        StoreComparison,
        StoreComparison.prototype['judge'],
        (comparison, judge, ...result) => {
          comparison['sharedAt'] = -Infinity;
          judge(...result);
        },
      ),
  },
  {
    name: 'takes a slow store for a lost one',
    promise: /^P16: a slow database moved/,
    history: { name: 'slow statements on one node', run: (seed) => slowDatabase(seed, false) },
    withinSeeds: 3,
    plant: () =>
      replaceGetter(
        StoreConnection,
        ({ isLost }) => isLost,
        ({ outage }) => outage !== undefined,
      ),
  },
  {
    name: "doesn't wait for the other clocks after a jump",
    promise: /^P16: a shared fault moved/,
    history: historyOf(sharedFault, 'clockAhead'),
    withinSeeds: 3,
    plant: () =>
      replaceMethod<ClockComparison, [boolean?], void>(
        ClockComparison,
        ClockComparison.prototype.compare,
        (comparison, compare, isComplete) => {
          comparison['verdictAt'] = -Infinity;
          compare(isComplete);
        },
      ),
  },
  {
    name: "doesn't check its clock before it comes up",
    promise: /^P16: a node with a wrong clock came up as fit/,
    history: { name: 'a joining node with a wrong clock', run: wrongClockJoins },
    withinSeeds: 1,
    plant: () =>
      replaceMethod<ClockComparison, [boolean?], void>(
        ClockComparison,
        ClockComparison.prototype.compare,
        (comparison, compare) => compare(comparison.read()[1] > 3_000),
      ),
  },
  {
    name: 'takes its workers back without a probation',
    promise: /^P16: a quickly flapping fault/,
    history: historyOf(flappingFault, 'clockAhead'),
    withinSeeds: 1,
    plant: () =>
      replaceMethod<Fitness, [NodeFault, boolean], void>(
        Fitness,
        Fitness.prototype.faultAbsent,
        (_, faultAbsent, fault) => faultAbsent(fault, true),
      ),
  },
  {
    name: 'forgets that it has been unfit before',
    promise: /^P16: a slowly flapping fault/,
    history: historyOf(flappingFault, 'clockAhead'),
    withinSeeds: 1,
    plant: () =>
      replaceMethod<Fitness, [NodeFault, string], void>(
        Fitness,
        Fitness.prototype.faultFound,
        (fitness, faultFound, ...found) => {
          fitness['lastVerdicts'].clear();
          faultFound(...found);
        },
      ),
  },
  {
    name: "has no deputy for the roster's writer",
    promise: /^P16: a new node came up alone/,
    history: { name: 'a join beside a paused writer', run: joinBesidePausedWriter },
    withinSeeds: 1,
    plant: () =>
      replaceGetter(
        RosterSides,
        ({ isDeputy }) => isDeputy,
        () => false,
      ),
  },
];
