// Mutations in joins and worker starts, which keep a name from having two activations (guarantee P1) and
// preserve registrations (P4).
import { vi } from 'vitest';
import { UnlinkableNodes } from '../../../lib/kernel/cluster/unlinkable-nodes.js';
import { ExpectedMembers } from '../../../lib/kernel/cluster/expected-members.js';
import { JoinBarrier } from '../../../lib/kernel/cluster/join-barrier.js';
import { Membership } from '../../../lib/kernel/cluster/membership.js';
import type { PingFrame } from '../../../lib/protocol/frame.js';
import type { Hello, NodeId } from '../../../lib/protocol/node-info.js';
import { NameCoordinator } from '../../../lib/kernel/registration/name-coordinator.js';
import { RowAcks } from '../../../lib/kernel/registration/row-acks.js';
import { NameLookup } from '../../../lib/kernel/registration/name-lookup.js';
import { Unregistrar } from '../../../lib/kernel/registration/unregistrar.js';
import { Replacement } from '../../../lib/kernel/registration/replacement.js';
import { WorkerStarts } from '../../../lib/kernel/registration/worker-starts.js';
import { Supervisor } from '../../../lib/kernel/supervision/supervisor.js';
import { OwnRows } from '../../../lib/kernel/registry/own-rows.js';
import { LogPublisher } from '../../../lib/kernel/registry/log-publisher.js';
import { RegistryCompleteness } from '../../../lib/kernel/registry/registry-completeness.js';
import { RowStatus, type Row } from '../../../lib/kernel/registry/row.js';
import type { LogSender } from '../../../lib/kernel/registry/log-sender.js';
import {
  contended,
  crowded,
  dependent,
  gentle,
  located,
  reconnecting,
  registeredApart,
  slowlyJoined,
  unreachable,
} from './histories.js';
import { replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';

export const startMutations: readonly Mutation[] = [
  {
    name: "doesn't wait at the join barrier",
    promise: /^P1/,
    history: gentle,
    firstSeed: 4,
    withinSeeds: 16,
    plant: () => replaceMethod(JoinBarrier, JoinBarrier.prototype['isOpen'], () => true),
  },
  {
    name: "starts alone even though running nodes respond but can't link to it",
    promise: /^P1/,
    history: unreachable,
    firstSeed: 4,
    withinSeeds: 8,
    plant() {
      replaceGetter(
        UnlinkableNodes,
        (self) => self['isAny'],
        () => false,
      );
      // Searching again would hide this for as long as the nodes keep responding.
      replaceMethod(JoinBarrier, JoinBarrier.prototype.restart, () => undefined);
    },
  },
  {
    name: 'stops waiting for all unlinkable nodes as soon as the first has linked',
    promise: /^P1/,
    history: unreachable,
    firstSeed: 31,
    withinSeeds: 3,
    plant() {
      replaceMethod(ExpectedMembers, ExpectedMembers.prototype['extendDeadline'], () => undefined);
      // Waiting for a listed member's rows would hide this for as long as the other links take.
      vi.spyOn(ExpectedMembers.prototype, 'memberListed').mockImplementation(function (
        this: ExpectedMembers,
        info,
      ) {
        this.memberNamed(info, info);
      });
    },
  },
  {
    name: 'waits for the rows of an unreachable newcomer that keeps requesting a link',
    promise: /^P8/,
    history: unreachable,
    withinSeeds: 3,
    plant: () => replaceMethod(Membership, Membership.prototype['isNewcomer'], () => false),
  },
  {
    name: 'confirms a registration before a peer has acknowledged its row',
    promise: /^P4/,
    history: gentle,
    firstSeed: 9,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<RowAcks, Parameters<RowAcks['whenAcknowledged']>, void>(
        RowAcks,
        RowAcks.prototype['whenAcknowledged'],
        (_, __, ...[, , , done]) => done(),
      ),
  },
  {
    name: 'counts a failed restart attempt as a worker failure',
    promise: /^P4/,
    history: dependent,
    firstSeed: 91,
    withinSeeds: 16,
    plant: () =>
      replaceMethod<Supervisor, [Row, unknown], void>(
        Supervisor,
        Supervisor.prototype['startFailed'],
        (supervisor, _, row, error) => supervisor.workerFailed(row, error),
      ),
  },
  {
    name: 'confirms a registration before a quorum has acknowledged it',
    promise: /is not linearizable/,
    history: registeredApart,
    withinSeeds: 1,
    plant: () =>
      replaceMethod(WorkerStarts, WorkerStarts.prototype['awaitAcknowledgements'], () => Promise.resolve()),
  },
  {
    name: 'treats log entries as acknowledged as soon as they are sent',
    promise: /^P4/,
    history: gentle,
    firstSeed: 9,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<
        { readonly senders: ReadonlyMap<NodeId, LogSender> },
        [{ readonly seq: number; readonly acks: number }],
        boolean
      >(
        LogPublisher,
        LogPublisher.prototype['isAcknowledged'],
        ({ senders }, isAcknowledged, waiter) =>
          isAcknowledged(waiter) ||
          [...senders.values()].filter((sender) => sender.hasSent(waiter.seq)).length >= waiter.acks,
      ),
  },
  {
    name: "starts a worker without a grant from the name's coordinator",
    promise: /^P1/,
    history: contended,
    withinSeeds: 5,
    plant: () =>
      replaceMethod(WorkerStarts, WorkerStarts.prototype['requestGrant'], () => Promise.resolve('granted')),
  },
  {
    name: "sends a worker's row only after the worker has started",
    promise: /^P1/,
    history: crowded,
    firstSeed: 128,
    withinSeeds: 5,
    plant() {
      replaceMethod<OwnRows, Parameters<OwnRows['track']>, Row>(
        OwnRows,
        OwnRows.prototype['track'],
        (_, track, content, phase) =>
          content.status === RowStatus.starting
            ? track({ ...content, status: RowStatus.claiming }, phase ?? 'starting')
            : track(content, phase),
      );
      replaceMethod<OwnRows, [Row, RowStatus], void>(
        OwnRows,
        OwnRows.prototype['setStatus'],
        (_, setStatus, row, status) => {
          if (status !== RowStatus.starting) setStatus(row, status);
        },
      );
    },
  },
  {
    name: 'forgets which node it granted a name to',
    promise: /^P1/,
    history: contended,
    withinSeeds: 5,
    plant: () => replaceMethod(NameCoordinator, NameCoordinator.prototype['activeGrant'], () => undefined),
  },
  {
    name: 'mistakes a new process for its predecessor with the same ID',
    promise: /^P[146]/,
    history: gentle,
    firstSeed: 8,
    withinSeeds: 4,
    plant() {
      const first = new Map<string, number>();
      replaceMethod<Membership, [Hello], void>(
        Membership,
        Membership.prototype['linkOpened'],
        ({ members }, linkOpened, hello) => {
          const link = `${members.self.info.id} ${members.self.info.firstIncarnation} ${hello.node.id}`;
          const incarnation = first.get(link) ?? hello.node.incarnation;
          first.set(link, incarnation);
          linkOpened({ ...hello, node: { ...hello.node, incarnation } });
        },
      );
      replaceMethod<Membership, [NodeId, PingFrame], void>(
        Membership,
        Membership.prototype['onPing'],
        ({ members }, ping, from, frame) =>
          ping(from, { ...frame, incarnation: members.get(from)?.info.incarnation ?? frame.incarnation }),
      );
    },
  },
  {
    name: 'starts no workers while another node is joining',
    promise: /^P8/,
    history: slowlyJoined,
    withinSeeds: 10,
    plant: () =>
      replaceGetter(
        RegistryCompleteness,
        (self) => self['hasAllRows'],
        (self, hasAllRows) => {
          const isJoining = [...self['parts'].members.peers()].some(({ status }) => status === 'joining');
          return !isJoining && hasAllRows();
        },
      ),
  },
  {
    name: 'locates only workers that are running',
    promise: /^P4: .* missed a registered name/,
    history: located,
    withinSeeds: 2,
    plant: () =>
      replaceMethod<NameLookup, [string, number], Promise<Row | undefined>>(
        NameLookup,
        NameLookup.prototype['find'],
        async (_, find, ...args) => {
          const row = await find(...args);
          return row?.isRunningOrPrepared ? row : undefined;
        },
      ),
  },
  {
    name: 'reports a name as absent before its registry is complete',
    promise: /^P4: .* missed a registered name/,
    history: located,
    withinSeeds: 5,
    plant: () =>
      replaceMethod(RegistryCompleteness, RegistryCompleteness.prototype['whyIncomplete'], () => undefined),
  },
  {
    name: "stops a name's current worker before its peers know which node is taking over",
    promise: /^P5/,
    history: reconnecting,
    firstSeed: 3,
    withinSeeds: 40,
    plant: () =>
      replaceMethod(Replacement, Replacement.prototype['awaitClaimReplicated'], () => Promise.resolve()),
  },
  {
    name: "stops a name's current worker when asked to unregister an older registration",
    promise: /^P4/,
    history: reconnecting,
    withinSeeds: 5,
    plant: () =>
      replaceMethod<Unregistrar, [string, string | undefined], Promise<boolean>>(
        Unregistrar,
        Unregistrar.prototype['unregister'],
        (_, unregister, name) => unregister(name, undefined),
      ),
  },
];
