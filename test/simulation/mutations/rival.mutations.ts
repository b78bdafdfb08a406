// Mutations in the rules that keep an outdated activation or replica from replacing a newer state, and that report
// the losses that remain (guarantees P9 and P10).
import type { Member } from '../../../lib/kernel/cluster/member.js';
import { Membership } from '../../../lib/kernel/cluster/membership.js';
import { Stall } from '../../../lib/kernel/cluster/stall.js';
import { FoundReplicas } from '../../../lib/kernel/durability/replicas/found-replicas.js';
import { ReplicaSaver } from '../../../lib/kernel/durability/replicas/replica-saver.js';
import { IncomingMoves } from '../../../lib/kernel/handoff/incoming-moves.js';
import { MissedGroups } from '../../../lib/kernel/handoff/conflicts/missed-groups.js';
import { ReplicaOffers } from '../../../lib/kernel/handoff/conflicts/replica-offers.js';
import { RivalStates } from '../../../lib/kernel/handoff/conflicts/rival-states.js';
import { DuplicateActivations } from '../../../lib/kernel/handoff/conflicts/duplicate-activations.js';
import { Router } from '../../../lib/kernel/messaging/router.js';
import { WorkerState } from '../../../lib/kernel/workers/state/worker-state.js';
import * as definitions from '../../../lib/kernel/workers/api/worker-definition.interface.js';
import { EndedMessage } from '../../../lib/kernel/workers/fields/ended-message.js';
import { OwnLineage } from '../../../lib/kernel/workers/revisions/lineage.js';
import type { SimulatedHistory } from './histories.js';
import { replaceFunction, replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';
import { rivals, type RivalSchedule } from '../runs/rival-activations.run.js';
import { RecordsPart } from '../../../lib/kernel/workers/state/records-part.js';

const SILENT_LOSS = /^P9: .* no state-lost event said so/;
const LOSS = /^P9: .* was acknowledged at/;
const FALSE_ALARM = /^P9: .* without a cause/;
const FALSE_CERTAINTY = /^P9: .* reported a certain loss/;

function under(schedule: RivalSchedule, hasHook = false): SimulatedHistory {
  return {
    name: `${schedule}${hasHook ? ' with a hook' : ''}`,
    run: (seed) => rivals(seed, schedule, hasHook),
  };
}

export const rivalMutations: readonly Mutation[] = [
  {
    name: 'calls the loss of any saved change certain',
    promise: FALSE_CERTAINTY,
    history: under('writesBesideReminder'),
    withinSeeds: 20,
    plant: () =>
      replaceMethod<OwnLineage, [], number>(
        OwnLineage,
        OwnLineage.prototype.deliveredRevision as () => number,
        (lineage) => lineage['lastSavedChange'],
      ),
  },
  {
    name: "calls the loss of a retried call's change certain",
    promise: FALSE_CERTAINTY,
    history: under('bothSidesWrite'),
    firstSeed: 30,
    withinSeeds: 100,
    plant: () =>
      replaceMethod<EndedMessage, [OwnLineage], void>(
        EndedMessage,
        EndedMessage.prototype['confirm'],
        (ended, confirm, lineage) => {
          confirm(lineage);
          const { from } = ended['message'];
          const link = ended['owner'].hosted.parts.services.linkedSince(from);
          if (link !== undefined) lineage.replySent(ended['revision'], from, link);
        },
      ),
  },
  {
    name: 'counts a read as a change',
    promise: FALSE_ALARM,
    history: under('loneReader'),
    withinSeeds: 100,
    plant: () =>
      replaceMethod<OwnLineage, [number, boolean], void>(
        OwnLineage,
        OwnLineage.prototype['revisionAdded'],
        (_, add, revision) => add(revision, true),
      ),
  },
  {
    name: 'counts changes that it never acknowledged',
    promise: FALSE_ALARM,
    history: under('pause'),
    firstSeed: 3,
    withinSeeds: 100,
    plant: () =>
      replaceGetter<OwnLineage, unknown>(
        OwnLineage,
        (self) => self['saved'],
        ({ current }) => current,
      ),
  },
  {
    name: 'defends changes whose callers were cut off',
    promise: LOSS,
    history: under('writesInFlight'),
    withinSeeds: 100,
    plant: () =>
      replaceMethod<OwnLineage, [number, number], void>(
        OwnLineage,
        OwnLineage.prototype['revisionSaved'],
        (lineage, save, ...saved) => {
          save(...saved);
          lineage.changeConfirmed();
        },
      ),
  },
  {
    name: 'gives up changes that it has acknowledged',
    promise: LOSS,
    history: under('writesBesideReminder'),
    firstSeed: 2,
    withinSeeds: 100,
    plant: () => replaceMethod(OwnLineage, OwnLineage.prototype['changeConfirmed'], () => undefined),
  },
  {
    name: 'resumes after a stall as soon as its peers have responded to a ping',
    promise: /^P(9|10): at/,
    history: under('pauseDuringDeploy'),
    firstSeed: 21,
    withinSeeds: 100,
    plant: () =>
      replaceMethod<Stall, [{ awaited: Set<string> }], boolean>(
        Stall,
        Stall.prototype['hasCaughtUp'],
        (_, hasCaughtUp, resync) => hasCaughtUp(resync) || resync.awaited.size === 0,
      ),
  },
  {
    name: 'acknowledges changes during a stall or a conflict',
    promise: /^P9: at/,
    history: under('pause'),
    firstSeed: 3,
    withinSeeds: 100,
    plant: () => replaceMethod(ReplicaSaver, ReplicaSaver.prototype['isHeld'], () => false),
  },
  {
    name: "says nothing if an orphan's name was registered again",
    promise: SILENT_LOSS,
    history: under('restartDuringPause'),
    withinSeeds: 100,
    plant: () => replaceMethod(RivalStates, RivalStates.prototype['reportIfLost'], () => Promise.resolve()),
  },
  {
    name: 'says nothing if no peer outlived its stall',
    promise: SILENT_LOSS,
    history: under('crashDuringPause'),
    firstSeed: 7,
    withinSeeds: 100,
    plant: () =>
      replaceMethod(DuplicateActivations, DuplicateActivations.prototype['reportPeersGone'], () => undefined),
  },
  {
    name: 'handles messages while its worker has a rival',
    promise: /^P10: at/,
    history: under('pauseOneOfTwo'),
    firstSeed: 122,
    withinSeeds: 100,
    plant: () =>
      replaceGetter(
        WorkerState,
        (self) => self['blocksMessages'],
        () => false,
      ),
  },
  {
    name: "sends messages to a conflict's winner before the conflict is resolved",
    promise: LOSS,
    history: under('oneSideWrites'),
    withinSeeds: 100,
    plant: () => replaceMethod(Router, Router.prototype['isContested'], () => false),
  },
  {
    name: 'lets an outdated activation win a conflict',
    promise: SILENT_LOSS,
    history: under('pause'),
    withinSeeds: 100,
    plant: () => {
      replaceMethod(OwnLineage, OwnLineage.prototype['compare'], () => ({ keeps: 'own', isLoss: false }));
      // After a stall, the successor's higher revision would still make the activation step down.
      replaceMethod(MissedGroups, MissedGroups.prototype.wasReplacedInStall, () => false);
    },
  },
  {
    name: "doesn't report that two states have diverged",
    promise: SILENT_LOSS,
    history: under('bothSidesWrite'),
    withinSeeds: 100,
    plant: () => replaceMethod(RivalStates, RivalStates.prototype['reportDivergence'], () => undefined),
  },
  {
    name: 'drops the keys of a state that its hook has merged',
    promise: /^P12: .* applied twice/,
    history: under('bothSidesWrite', true),
    withinSeeds: 100,
    plant: () => replaceMethod(RecordsPart, RecordsPart.prototype.merge, () => undefined),
  },
  {
    name: 'merges an outdated state',
    promise: /^P12: .* hadn't diverged/,
    history: under('pause', true),
    withinSeeds: 100,
    plant: () => replaceFunction(definitions, definitions.mergesEveryConflict, () => true),
  },
  {
    name: "supersedes a crashed rival's replicas without comparing them",
    promise: LOSS,
    history: under('crashAtResume'),
    firstSeed: 11,
    withinSeeds: 100,
    plant: () =>
      replaceMethod(RivalStates, RivalStates.prototype['compareReplicas'], () => Promise.resolve(true)),
  },
  {
    name: "releases a dead node's replica that the new host has never seen",
    promise: LOSS,
    history: under('crashAtHeal'),
    firstSeed: 14,
    withinSeeds: 100,
    plant: () => replaceMethod(ReplicaOffers, ReplicaOffers.prototype['offer'], () => false),
  },
  {
    name: 'says nothing if a worker restarts without its newest replica',
    promise: SILENT_LOSS,
    history: under('twoCrashes'),
    firstSeed: 5,
    withinSeeds: 100,
    plant: () => replaceMethod(FoundReplicas, FoundReplicas.prototype['mayLackChangesOf'], () => false),
  },
  {
    name: 'trusts the replicas that it had before a stall',
    promise: SILENT_LOSS,
    history: under('crashDuringPause'),
    firstSeed: 7,
    withinSeeds: 100,
    plant: () => replaceMethod(Stall, Stall.prototype['hasMissed'], () => false),
  },
  {
    name: "grants names if a peer's rows are late",
    promise: /^P4: .* registered a second time/,
    history: under('slowPeerAtMerge'),
    withinSeeds: 100,
    plant: () =>
      replaceMethod<Membership, [Member, unknown], void>(
        Membership,
        Membership.prototype['awaitRows'],
        (_, awaitRows, member, hello) => awaitRows({ ...member, wasSynced: true }, hello),
      ),
  },
  {
    name: "drops a prepared row if the move's state may be outdated",
    promise: /never became true that each worker runs once/,
    history: under('cutAtCommit'),
    withinSeeds: 100,
    plant: () =>
      replaceMethod<{ abort(move: unknown): void }, [unknown], void>(
        IncomingMoves,
        IncomingMoves.prototype['restart'],
        (moves, _, move) => moves.abort(move),
      ),
  },
];
