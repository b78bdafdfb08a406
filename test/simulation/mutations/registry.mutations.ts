// Mutations in registry replication, which keeps all registries identical (guarantee P6) and preserves the
// rows of crashed nodes (P4).
import { RevivingCaller } from '../../../lib/kernel/messaging/callers.js';
import { Registrar } from '../../../lib/kernel/registration/registrar.js';
import { WorkerStops } from '../../../lib/kernel/registration/worker-stops.js';
import { Tombstones } from '../../../lib/kernel/registry/tombstones.js';
import { OrphanRows } from '../../../lib/kernel/registry/orphan-rows.js';
import { Orphans } from '../../../lib/kernel/registry/orphans.js';
import { LogPublisher } from '../../../lib/kernel/registry/log-publisher.js';
import { PeerRows } from '../../../lib/kernel/registry/peer-rows.js';
import { Row, RowStatus } from '../../../lib/kernel/registry/row.js';
import {
  FrameKind,
  type LogBatchFrame,
  type LogRequestFrame,
  type PingFrame,
} from '../../../lib/protocol/frame.js';
import type { NodeId } from '../../../lib/protocol/node-info.js';
import type { Runtime } from '../../../lib/common/runtime/runtime.interface.js';
import type { Transport } from '../../../lib/protocol/transport.interface.js';
import {
  contended,
  crowded,
  gentle,
  gentleWithFlawedReplicas,
  gentleWithLostBatches,
  mixed,
  quitting,
  split,
} from './histories.js';
import { replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';

/** Longer than a poll, so that a node that crashes in the meantime is declared down first. */
const SLOW_TO_APPLY_MS = 1_500;

/** Longer than two repairs can take, in case the first is lost. */
const SLOW_TO_REPAIR_MS = 10_000;

export const registryMutations: readonly Mutation[] = [
  {
    name: "sends a worker's last reply before its peers know that the name is free",
    promise: /^ends: .* the registration of/,
    history: quitting,
    withinSeeds: 3,
    plant() {
      replaceMethod<WorkerStops, [unknown, () => void], void>(
        WorkerStops,
        WorkerStops.prototype['whenReplicated'],
        (_, _whenKnown, _row, task) => task(),
      );
      // Asking the host makes up for the early reply, as long as the host is prompt.
      replaceMethod(Registrar, Registrar.prototype['catchUpWith'], () => Promise.resolve());
    },
  },
  {
    name: "doesn't tell its peers that a worker stopped itself",
    promise: /^ends: .* a message to/,
    history: quitting,
    withinSeeds: 3,
    plant: () => replaceMethod(Tombstones, Tombstones.prototype['hasStopped'], () => false),
  },
  {
    name: "sends a message to a stopped worker's successor only once",
    promise: /^ends: .*through a ref/,
    history: quitting,
    withinSeeds: 3,
    plant: () =>
      replaceMethod<{ starts: number }, [unknown, unknown], Promise<void>>(
        RevivingCaller,
        RevivingCaller.prototype['revive'],
        (caller, revive, ...args) => {
          caller.starts = Infinity;
          return revive(...args);
        },
      ),
  },
  {
    name: "doesn't request missing log entries",
    promise: /^P6/,
    history: gentleWithLostBatches,
    withinSeeds: 3,
    plant: () =>
      replaceMethod<PeerRows, [unknown, unknown, string], void>(
        PeerRows,
        PeerRows.prototype['repair'],
        (_, repair, replica, from, why) => {
          if (why !== 'gaps') repair(replica, from, why);
        },
      ),
  },
  {
    name: 'assumes that every digest matches its own',
    promise: /^P6/,
    history: gentleWithFlawedReplicas,
    withinSeeds: 3,
    plant: () =>
      replaceMethod<PeerRows, [NodeId, PingFrame], void>(
        PeerRows,
        PeerRows.prototype['compareDigest'],
        (peerRows, compare, from, ping) =>
          compare(from, { ...ping, digest: peerRows.tableOf(from)?.digest ?? ping.digest }),
      ),
  },
  {
    name: 'acknowledges a batch long before applying it',
    promise: /^P[146]/,
    history: gentle,
    firstSeed: 8,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<
        { readonly parts: { readonly runtime: Runtime; readonly transport: Transport } },
        [NodeId, LogBatchFrame],
        void
      >(
        PeerRows,
        PeerRows.prototype['batchReceived'],
        ({ parts: { runtime, transport } }, batch, from, frame) => {
          transport.send(from, { kind: FrameKind.LogAck, seq: frame.firstSeq + frame.entries.length - 1 });
          runtime.after(SLOW_TO_APPLY_MS, () => batch(from, frame));
        },
      ),
  },
  {
    name: "doesn't send its existing rows to a joining node",
    promise: /^P1/,
    history: crowded,
    firstSeed: 4,
    withinSeeds: 15,
    plant: () =>
      replaceMethod<LogPublisher, [NodeId, LogRequestFrame, boolean], void>(
        LogPublisher,
        LogPublisher.prototype['logRequested'],
        ({ log }, have, peer, frame, first) => {
          const { incarnation, seq } = log.table;
          have(peer, first ? { ...frame, incarnation, seq } : frame, first);
        },
      ),
  },
  {
    name: "drops a crashed node's rows",
    promise: /^P4/,
    history: gentle,
    firstSeed: 9,
    withinSeeds: 6,
    plant: () => replaceMethod(OrphanRows, OrphanRows.prototype['survivesNode'], () => false),
  },
  {
    name: "grants names before the survivors agree on a crashed node's rows",
    promise: /^P[14]/,
    history: contended,
    firstSeed: 7,
    withinSeeds: 20,
    plant() {
      replaceGetter(
        Orphans,
        (self) => self.isSettled,
        () => true,
      );
      replaceGetter(
        Orphans,
        (self) => self.areAllKnown,
        () => true,
      );
    },
  },
  {
    name: "restarts a crashed node's temporary workers",
    promise: /had ended and is back/,
    history: mixed,
    firstSeed: 5,
    withinSeeds: 20,
    plant: () =>
      replaceGetter<Row, boolean>(
        Row,
        (self) => self['outlivesNode'],
        ({ isPinned, status }) => !isPinned && status !== RowStatus.claiming,
      ),
  },
  {
    name: 'keeps no tombstones',
    promise: /was unregistered and is back/,
    history: split,
    withinSeeds: 10,
    plant: () => replaceMethod(Tombstones, Tombstones.prototype['has'], () => false),
  },
  {
    name: 'requests missing log entries late',
    promise: /^P6: for \d+ ms nothing was under way/,
    history: gentleWithLostBatches,
    firstSeed: 78,
    withinSeeds: 25,
    plant: () =>
      replaceMethod<{ readonly parts: { readonly runtime: Runtime } }, [unknown, unknown, string], void>(
        PeerRows,
        PeerRows.prototype['repair'],
        ({ parts: { runtime } }, repair, replica, from, why) =>
          void runtime.after(SLOW_TO_REPAIR_MS, () => repair(replica, from, why)),
      ),
  },
  {
    name: "keeps showing a released row after reading its successor's row",
    promise: /is no member since/,
    history: gentle,
    firstSeed: 15,
    withinSeeds: 60,
    plant: () => replaceMethod(PeerRows, PeerRows.prototype['rowContested'], () => undefined),
  },
];
