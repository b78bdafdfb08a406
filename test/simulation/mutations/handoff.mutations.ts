// Mutations in conflict resolution, moves, and the choice of a node for each worker.
import { Fitness } from '../../../lib/kernel/cluster/fitness.js';
import { Placements } from '../../../lib/kernel/distribution/placements.js';
import { PeerStores } from '../../../lib/kernel/durability/connection/peer-stores.js';
import { Conflicts } from '../../../lib/kernel/handoff/conflicts/conflicts.js';
import { StateOffers } from '../../../lib/kernel/handoff/conflicts/state-offers.js';
import { IncomingMoves } from '../../../lib/kernel/handoff/incoming-moves.js';
import { Rebalancer } from '../../../lib/kernel/handoff/rebalancer.js';
import { CapableHosts } from '../../../lib/kernel/registration/capable-hosts.js';
import { Activation } from '../../../lib/kernel/workers/activation.js';
import * as mismatches from '../../../lib/kernel/workers/fields/field-mismatches.js';
import * as migrations from '../../../lib/kernel/workers/fields/migrate-state.js';
import { WorkerHost } from '../../../lib/kernel/workers/worker-host.js';
import type { NodeFault } from '../../../lib/protocol/node-info.js';
import { gentle } from '../model/models.js';
import { interruptedMoves } from '../runs/interrupted-moves.run.js';
import { splitBrain } from '../runs/split-brain.run.js';
import { stateFields } from '../runs/state-field-handoff.run.js';
import { rollback } from '../runs/state-versions.run.js';
import { flappingFault, ownFault, sharedFault } from '../runs/unfit-nodes.run.js';
import { type Mutation, replaceFunction, replaceMethod } from './mutation.interface.js';
import { guaranteeTest, randomPlans } from './runs.js';

export const handoffMutations: readonly Mutation[] = [
  // P3: Conflict resolution
  {
    name: 'never resolves a conflict',
    violation: /^P3: .* lives on/,
    run: splitBrain,
    inject: () => replaceMethod(Conflicts, Conflicts.prototype['resolveConflict'], () => undefined),
  },
  {
    name: 'drops the state of a worker that loses a conflict',
    violation: /^P3: .* counts/,
    run: splitBrain,
    inject: () => replaceMethod(StateOffers, StateOffers.prototype.send, () => Promise.resolve(true)),
  },
  {
    name: "doesn't tell local objects that they have lost their names",
    violation: /^untold/,
    run: guaranteeTest('one', { devices: 'yes', fault: 'pause' }),
    inject: () => replaceMethod(Activation, Activation.prototype['runDieHook'], async () => undefined),
  },

  // P5: Lossless moves
  {
    name: 'activates an incoming worker before the source has released it',
    violation: /^P[15]/,
    run: interruptedMoves,
    inject: activateWithoutDecision,
  },
  {
    name: 'moves a worker without its state fields',
    violation: /^P5: ".*" counts/,
    run: stateFields,
    inject: () => replaceMethod(WorkerHost, WorkerHost.prototype.packFields, () => undefined),
  },
  {
    name: "doesn't rebalance after a membership change",
    violation: /misplaced|belongs to/,
    run: randomPlans(gentle),
    inject: () => replaceMethod(Rebalancer, Rebalancer.prototype.scan, () => undefined),
  },

  // P16: Unfit nodes step aside
  {
    name: 'places workers on an unfit node',
    violation: /^P16: the unfit node kept/,
    run: (seed) => ownFault(seed, 'clockAhead'),
    inject: () => replaceMethod(Placements, Placements.prototype.faultOf, () => undefined),
  },
  {
    name: 'assumes that its peers can use the store',
    violation: /^P16: a shared fault moved/,
    run: (seed) => sharedFault(seed, 'refusedStatements'),
    inject: () => replaceMethod(PeerStores, PeerStores.prototype.probe, async () => Infinity),
  },
  {
    name: 'takes its workers back without a probation',
    violation: /^P16: a quickly flapping fault/,
    run: (seed) => flappingFault(seed, 'clockAhead'),
    inject: () =>
      replaceMethod<Fitness, [NodeFault, boolean], void>(
        Fitness,
        Fitness.prototype.faultAbsent,
        (_, faultAbsent, fault) => faultAbsent(fault, true),
      ),
  },

  // P17: Readable state
  {
    name: 'runs a state of a newer version',
    violation: /^P10: /,
    run: (seed) => rollback(seed, 'store', 'new'),
    inject() {
      // The new version renames a field, which would be refused too.
      replaceFunction(mismatches, mismatches.checkSavedFields, () => undefined);
      replaceFunction(migrations, migrations.needsMigration, () => false);
    },
  },
  {
    name: "keeps restarting a worker whose state it can't unpack",
    violation: /^P17: a call to /,
    run: (seed) => rollback(seed, 'store', 'packed'),
    inject: () => replaceMethod(CapableHosts, CapableHosts.prototype.startFailed, () => false),
  },
];

/** Makes a move's target activate the worker without waiting for the source's decision. */
export function activateWithoutDecision(): () => void {
  return replaceMethod<
    { activate(move: unknown, isCommitted: boolean): void },
    [{ phase: string }, number],
    void
  >(IncomingMoves, IncomingMoves.prototype['workerReady'], (moves, workerReady, move, deadline) => {
    workerReady(move, deadline);
    if (move.phase === 'prepared') moves.activate(move, false);
  });
}
