// Mutations in how nodes cope with links through a database, and with nodes that they can't link to.
import { FailureDetector } from '../../../lib/kernel/cluster/failure-detector.js';
import type { Member } from '../../../lib/kernel/cluster/member.js';
import { RecentFailures } from '../../../lib/kernel/durability/replicas/recent-failures.js';
import { DroppedNodes } from '../../../lib/kernel/durability/roster/dropped-nodes.js';
import { UnlinkedClusters } from '../../../lib/kernel/durability/roster/unlinked-clusters.js';
import { carrierBehindPeer, carrierInTurns, carrierOutage } from '../runs/carrier-outage.run.js';
import { unlinkedClusters } from '../runs/unlinked-clusters.run.js';
import { type Mutation, replaceGetter, replaceMethod } from './mutation.interface.js';

const outage = { name: 'an outage of the carrier', run: (seed: number) => carrierOutage(seed, 3) };
const unlinked = { name: 'two clusters on one store', run: unlinkedClusters };

const withoutDrops = () =>
  replaceMethod<DroppedNodes, [Member, () => void], void>(
    DroppedNodes,
    DroppedNodes.prototype.drop,
    (_nodes, _original, _member, declareDown) => declareDown(),
  );

export const platformMutations: readonly Mutation[] = [
  {
    name: 'takes an outage of the carrier for a partition',
    promise: /^P10: lost-write/,
    history: outage,
    withinSeeds: 1,
    plant() {
      const planted = [
        replaceMethod(FailureDetector, FailureDetector.prototype.isExcused, () => false),
        withoutDrops(),
      ];
      return () => planted.forEach((restore) => restore());
    },
  },
  {
    name: "doesn't wait for its peers to reconnect to the carrier",
    promise: /^P1: /,
    history: outage,
    withinSeeds: 1,
    plant: () =>
      replaceMethod<FailureDetector, [Member], boolean>(
        FailureDetector,
        FailureDetector.prototype.isExcused,
        ({ isOffline }) => isOffline,
      ),
  },
  {
    name: 'restarts a worker whose state is on nodes that have only lost the carrier',
    promise: /^P10: lost-write/,
    history: { name: 'late reconnections to the carrier', run: (seed) => carrierOutage(seed, 3, 20_000) },
    withinSeeds: 1,
    plant: () =>
      replaceGetter(
        RecentFailures,
        ({ areAwaited }) => areAwaited,
        () => false,
      ),
  },
  {
    name: 'continues without the nodes that have dropped it',
    promise: /^P10: lost-write/,
    history: { name: 'nodes that have the carrier in turns', run: (seed) => carrierInTurns(seed, 2) },
    withinSeeds: 1,
    plant: withoutDrops,
  },
  {
    name: 'ends a stall while a peer still waits for other nodes',
    promise: /^P10: lost-write/,
    history: { name: 'a return to a waiting peer', run: carrierBehindPeer },
    withinSeeds: 1,
    plant: () => replaceMethod(DroppedNodes, DroppedNodes.prototype.mustAgreeWith, () => false),
  },
  {
    name: 'takes workers from an unlinked node without a call',
    promise: /^unlinked clusters: .* instead of/,
    history: unlinked,
    withinSeeds: 1,
    plant: () => replaceMethod(UnlinkedClusters, UnlinkedClusters.prototype.have, async () => false),
  },
  {
    name: 'trusts its claims beside an unlinked node',
    promise: /^P13: /,
    history: unlinked,
    withinSeeds: 1,
    plant: () =>
      replaceGetter(
        UnlinkedClusters,
        ({ isAnyAlive }) => isAnyAlive,
        () => false,
      ),
  },
];
