// Mutations in state replication, which lets a worker's state survive a node crash (guarantees P9 and P10).
import { ReplicaWindow } from '../../../lib/kernel/durability/replicas/replica-window.js';
import { HostedReplicas } from '../../../lib/kernel/durability/replicas/hosted-replicas.js';
import { ReplicaNodeChoice } from '../../../lib/kernel/durability/replicas/replica-node-choice.js';
import { ReplicaRecovery } from '../../../lib/kernel/durability/replicas/replica-recovery.js';
import {
  ReplicaSaver,
  type ReplicaSaverParts,
} from '../../../lib/kernel/durability/replicas/replica-saver.js';
import { Conflicts } from '../../../lib/kernel/handoff/conflicts/conflicts.js';
import { LastReplicas } from '../../../lib/kernel/handoff/last-replicas.js';
import type { HandoffParts } from '../../../lib/kernel/handoff/handoff-parts.js';
import { IncomingMoves } from '../../../lib/kernel/handoff/incoming-moves.js';
import { Supervisor } from '../../../lib/kernel/supervision/supervisor.js';
import { Row } from '../../../lib/kernel/registry/row.js';
import { WorkerState } from '../../../lib/kernel/workers/state/worker-state.js';
import { DurableState } from '../../../lib/kernel/workers/revisions/durable-state.js';
import type { Outgoing } from '../../../lib/kernel/workers/revisions/outgoing.interface.js';
import { WorkerHost } from '../../../lib/kernel/workers/worker-host.js';
import type { ActivationSpec } from '../../../lib/kernel/workers/state/activation.interface.js';
import {
  dying,
  dyingHeirs,
  dyingTargets,
  failingReplicated,
  replicasAfter,
  undecidedMoves,
  unsavedReplacement,
  zoneLossAfter,
} from './histories.js';
import { replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';
import { ZONE_PRELUDES } from '../runs/zone-loss.run.js';

export const stateMutations: readonly Mutation[] = [
  {
    name: "replies before a handler's changes are replicated",
    promise: /^P9: at/,
    history: dying,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<DurableState, [Outgoing[]], void>(
        DurableState,
        DurableState.prototype['sendOrEnqueue'],
        (_state, _hold, outgoing) => outgoing.forEach((one) => one.send()),
      ),
  },
  {
    name: 'replies immediately if a handler only read the state',
    promise: /^P9: at/,
    history: dying,
    firstSeed: 52,
    withinSeeds: 40,
    plant() {
      const revisions = new WeakMap<DurableState, number>();
      replaceMethod<DurableState, [Outgoing[]], void>(
        DurableState,
        DurableState.prototype['sendOrEnqueue'],
        (state, hold, outgoing) => {
          const hasChanged = revisions.get(state) !== state.revision;
          revisions.set(state, state.revision);
          if (hasChanged) hold(outgoing);
          else for (const one of outgoing) one.send();
        },
      );
    },
  },
  {
    name: 'drops the state of a worker that has moved away',
    promise: /^P9: at/,
    history: dyingTargets,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<ReplicaSaver, [string, boolean], void>(
        ReplicaSaver,
        ReplicaSaver.prototype['stateEnded'],
        (_, end, name) => end(name, true),
      ),
  },
  {
    name: "resumes from the state of a move that its crashed source hadn't decided",
    promise: /^P9: at/,
    history: undecidedMoves,
    withinSeeds: 20,
    plant: () => replaceMethod(IncomingMoves, IncomingMoves.prototype['isStateOutdated'], () => false),
  },
  {
    name: 'releases a replica node before its replacement has the state',
    promise: /^P9: at/,
    history: unsavedReplacement,
    withinSeeds: 1,
    plant: () => replaceMethod(ReplicaSaver, ReplicaSaver.prototype['mayReplace'], () => true),
  },
  {
    name: 'starts a worker from the first replica it finds',
    promise: /^P9: at/,
    history: dying,
    withinSeeds: 20,
    plant: () =>
      replaceMethod<ReplicaRecovery, [string, { awaiting: Set<string> }], void>(
        ReplicaRecovery,
        ReplicaRecovery.prototype['finishIfComplete'],
        (_, finish, registration, search) => {
          search.awaiting.clear();
          finish(registration, search);
        },
      ),
  },
  {
    name: 'releases replicas before the next activation has saved its state',
    promise: /^P9: at/,
    history: dyingHeirs,
    firstSeed: 293,
    withinSeeds: 200,
    plant: () =>
      replaceGetter<Row, boolean>(
        Row,
        (self) => self['lacksReplicas'],
        () => false,
      ),
  },
  {
    name: 'restarts revision numbers at 0 in each activation',
    promise: /^P9: at/,
    history: replicasAfter('die'),
    withinSeeds: 5,
    plant: () =>
      replaceMethod<WorkerHost, [ActivationSpec], unknown>(
        WorkerHost,
        WorkerHost.prototype['start'],
        (_, start, spec) => start({ ...spec, revision: 0 }),
      ),
  },
  {
    name: "counts acknowledgments from a replica node's previous process",
    promise: /^P9: at/,
    history: replicasAfter('restart'),
    withinSeeds: 20,
    plant: () =>
      replaceMethod<{ parts: ReplicaSaverParts }, [{ node: string }], boolean>(
        ReplicaSaver,
        ReplicaSaver.prototype['isAlive'],
        ({ parts }, _, { node }) => parts.members.get(node) !== undefined,
      ),
  },
  {
    name: 'keeps a replica node until its replacement has the very latest revision',
    promise: /^P9: .* had to hold copies/,
    history: replicasAfter('leaveUnderLoad'),
    withinSeeds: 5,
    plant: () =>
      replaceMethod<ReplicaSaver, [Array<{ replication: { state: DurableState } }>, number], boolean>(
        ReplicaSaver,
        ReplicaSaver.prototype['mayReplace'],
        (_, mayReplace, chosen) => mayReplace(chosen, chosen[0]?.replication.state.revision ?? 0),
      ),
  },
  {
    name: 'leaves while other nodes still need its replicas',
    promise: /^P9: at/,
    history: replicasAfter('leave'),
    withinSeeds: 5,
    plant: () =>
      replaceGetter(
        LastReplicas,
        (replicas) => replicas.areNeeded,
        () => false,
      ),
  },
  {
    name: 'stops a replicated worker without merging when another activation has a higher fencing token',
    promise: /^P9: at/,
    history: replicasAfter('heal'),
    withinSeeds: 5,
    plant: () =>
      replaceMethod<{ parts: HandoffParts }, [string], void>(
        Conflicts,
        Conflicts.prototype['resolveConflict'],
        ({ parts }, resolve, name) => {
          const own = parts.rows.get(name);
          if (
            own?.isRunning &&
            parts.index.rowsOf(name).some((row) => row.isRunning && row.fence > own.fence)
          )
            parts.supervisor.claimLost(own);
          resolve(name);
        },
      ),
  },
  {
    name: "doesn't save state that was merged after a partition",
    promise: /^P9: at/,
    history: replicasAfter('heal'),
    withinSeeds: 5,
    plant: () => replaceMethod(WorkerState, WorkerState.prototype['saveChanges'], () => undefined),
  },
  {
    name: 'saves replicas with a higher fencing token than their row after a partition',
    promise: /never became true that each worker has one copy/,
    history: replicasAfter('healAndAddZone'),
    withinSeeds: 5,
    plant: () =>
      replaceMethod<ReplicaSaver, [string, number, () => void], void>(
        ReplicaSaver,
        ReplicaSaver.prototype['outrankReplicas'],
        (_, outrank, name, fence, done) => outrank(name, fence + 1, done),
      ),
  },
  {
    name: 'sends a new replica node only the first window of replicas',
    promise: /never became true that each worker .* has a copy/,
    history: replicasAfter('die'),
    withinSeeds: 5,
    plant: () => replaceMethod(ReplicaWindow, ReplicaWindow.prototype['saveEnded'], () => undefined),
  },
  ...ZONE_PRELUDES.map((prelude) => ({
    name: `ignores zones when it chooses replica nodes: ${prelude}`,
    promise: /^P9: at/,
    history: zoneLossAfter(prelude),
    withinSeeds: 3,
    plant: () => replaceMethod(ReplicaNodeChoice, ReplicaNodeChoice.prototype['ownZone'], () => undefined),
  })),
  {
    name: 'leaves the replicas of idle workers in its own zone when another zone appears',
    promise: /^P9: at/,
    history: zoneLossAfter('secondZone'),
    withinSeeds: 3,
    plant: () => replaceMethod(ReplicaSaver, ReplicaSaver.prototype['startTransfer'], () => undefined),
  },
  {
    name: 'keeps replicas that are no longer needed',
    promise: /^P9: .* copies/,
    history: dying,
    withinSeeds: 5,
    plant: () => replaceMethod(HostedReplicas, HostedReplicas.prototype['isNeeded'], () => true),
  },
  {
    name: 'restarts a worker without its replica',
    promise: /^P5: .* acknowledged additions/,
    history: failingReplicated,
    withinSeeds: 20,
    plant: () =>
      replaceMethod<ReplicaRecovery, Parameters<ReplicaRecovery['start']>, Promise<void>>(
        ReplicaRecovery,
        ReplicaRecovery.prototype.start,
        async (recovery, _, spec) => recovery['parts'].host.start(spec),
      ),
  },
  {
    name: 'deletes a replicated worker at its first failure',
    promise: /^P9: .* is gone with/,
    history: failingReplicated,
    withinSeeds: 20,
    plant: () => replaceMethod(Supervisor, Supervisor.prototype['isNeverRestarted'], () => true),
  },
];
