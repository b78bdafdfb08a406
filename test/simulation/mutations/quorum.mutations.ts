// Mutations in leases and fencing, which keep an older activation from acting after a newer activation has
// started (guarantee P2).
import { VoterStatus } from '../../../lib/kernel/cluster/quorum/voters.js';
import { Fencing } from '../../../lib/kernel/cluster/quorum/fencing.js';
import { QuorumViews } from '../../../lib/kernel/cluster/quorum/quorum-views.js';
import type { Member } from '../../../lib/kernel/cluster/member.js';
import { Membership } from '../../../lib/kernel/cluster/membership.js';
import * as quorum from '../../../lib/kernel/cluster/quorum/seats.js';
import { LogPublisher } from '../../../lib/kernel/registry/log-publisher.js';
import { PeerRows } from '../../../lib/kernel/registry/peer-rows.js';
import type { Hello, Refusal } from '../../../lib/protocol/node-info.js';
import { Activation } from '../../../lib/kernel/workers/activation.js';
import { LeaseGate } from '../../../lib/kernel/workers/leases/lease-gate.js';
import * as standing from '../../../lib/kernel/workers/leases/stale-activation.js';
import { drifting, endedApart, endedUnseen, forgetful, overtaken, rough, unacquainted } from './histories.js';
import { replaceFunction, replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';

export const quorumMutations: readonly Mutation[] = [
  {
    name: "doesn't check its lease before handling a message",
    promise: /^P2: .* began a message/,
    history: rough,
    withinSeeds: 4,
    plant: () => replaceMethod(LeaseGate, LeaseGate.prototype['admits'], () => true),
  },
  {
    name: "doesn't check its lease after a handler has finished",
    promise: /^P2: .* accepted an answer/,
    history: overtaken,
    withinSeeds: 3,
    plant: () => replaceFunction(standing, standing.whyStale, () => undefined),
  },
  {
    name: 'lets a stale activation send messages',
    promise: /^P2: .* acted under/,
    history: rough,
    firstSeed: 8,
    withinSeeds: 68,
    plant: () => replaceMethod(Activation, Activation.prototype['assertMayAct'], () => undefined),
  },
  {
    name: 'counts acknowledgments from non-voters when unregistering a worker with a quorum',
    promise: /^P2, P4: .* was unregistered, and answers/,
    history: endedApart,
    withinSeeds: 3,
    plant: () =>
      replaceMethod<LogPublisher, [number, string | undefined, () => void, number], () => void>(
        LogPublisher,
        LogPublisher.prototype['whenAcknowledged'],
        (_, whenSaved, acks, except, done, least) => whenSaved(acks, except, done, least),
      ),
  },
  {
    name: 'ignores clock drift while waiting for a lease to expire',
    promise: /^P2/,
    history: drifting,
    withinSeeds: 20,
    plant: () =>
      replaceMethod<
        { readonly parts: { readonly leaseMs: number } },
        [string, number, Member, number, number],
        void
      >(
        Fencing,
        Fencing.prototype['recordVote'],
        ({ parts: { leaseMs } }, vote, id, incarnation, voter, ackedAgoMs, seq) =>
          vote(id, incarnation, voter, ackedAgoMs + 0.02 * leaseMs, seq),
      ),
  },
  {
    name: "doesn't wait for a fenced node's lease to expire",
    promise: /^P2/,
    history: drifting,
    withinSeeds: 20,
    plant: () =>
      replaceMethod<Fencing, [string, number, Member, number, number], void>(
        Fencing,
        Fencing.prototype['recordVote'],
        (_, vote, id, incarnation, voter, _ackedAgoMs, seq) => vote(id, incarnation, voter, Infinity, seq),
      ),
  },
  {
    name: 'immediately treats an unreachable node as confirmed stopped',
    promise: /^P2: .* began a message/,
    history: rough,
    withinSeeds: 3,
    plant: () => replaceMethod(Fencing, Fencing.prototype['isSurelyStopped'], () => true),
  },
  {
    name: 'takes over workers before a quorum has fenced their node',
    promise: /^P2/,
    history: rough,
    firstSeed: 58,
    withinSeeds: 37,
    plant: () => plantSmallerQuorum(),
  },
  {
    name: 'votes to fence a node but keeps acknowledging its pings',
    promise: /^P2/,
    history: rough,
    withinSeeds: 8,
    plant() {
      replaceMethod<Membership, [unknown], Omit<Refusal, 'about'> | undefined>(
        Membership,
        Membership.prototype['refusalOf'],
        (_, refusalOf, node) => {
          const refusal = refusalOf(node);
          return refusal?.code === 'fenced' ? undefined : refusal;
        },
      );
      replaceMethod<Membership, [Hello], void>(
        Membership,
        Membership.prototype.linkOpened,
        (_, linkOpened, hello) => {
          const restore = replaceMethod(Fencing, Fencing.prototype.isFenced, () => false);
          linkOpened(hello);
          restore();
        },
      );
      replaceMethod(Membership, Membership.prototype['nodeFenced'], () => undefined);
      replaceMethod(Fencing, Fencing.prototype['fencedList'], () => []);
    },
  },
  {
    name: 'grants a lease before those granted by its previous process have expired',
    promise: /^P2/,
    history: forgetful,
    withinSeeds: 15,
    plant: () =>
      replaceGetter(
        VoterStatus,
        (self) => self['isVoter'],
        () => true,
      ),
  },
  {
    name: "accepts a lease from a peer whose view doesn't include it",
    promise: /^P2/,
    history: unacquainted,
    withinSeeds: 3,
    plant: () => replaceMethod(QuorumViews, QuorumViews.prototype['isIn'], () => true),
  },
  {
    name: "doesn't tell a peer that a row it still shows was unregistered",
    promise: /^P2, P4/,
    history: endedUnseen,
    withinSeeds: 1,
    plant: () => replaceMethod(PeerRows, PeerRows.prototype['reportEnded'], () => undefined),
  },
  {
    name: 'allows more voters than the quorum has seats',
    promise: /^P2/,
    history: rough,
    firstSeed: 58,
    withinSeeds: 5,
    plant: () =>
      replaceFunction<Parameters<typeof quorum.assignSeats>, quorum.Seats>(
        quorum,
        quorum.assignSeats,
        (quorumBound, ...args) => {
          const bound = quorumBound(...args);
          return { ...bound, members: [...bound.members, ...bound.surplus], surplus: [] };
        },
      ),
  },
];

/**
 * Makes a single vote enough to confirm that an unreachable node has stopped. Everything else is unchanged.
 */
function plantSmallerQuorum(): void {
  let releasing = false;
  replaceMethod<Fencing, [unknown, string], boolean>(
    Fencing,
    Fencing.prototype['isSurelyStopped'],
    (_, mayRelease, missing, type) => {
      releasing = true;
      try {
        return mayRelease(missing, type);
      } finally {
        releasing = false;
      }
    },
  );
  replaceMethod<{ readonly parts: { readonly members: { readonly self: Member } } }, [string], quorum.Seats>(
    Fencing,
    Fencing.prototype['seatsOf'],
    ({ parts }, boundOf, type) =>
      releasing
        ? { ...boundOf(type), quorumSize: 1, members: [parts.members.self], surplus: [] }
        : boundOf(type),
  );
  replaceMethod(Fencing, Fencing.prototype['isQuorum'], () => true);
}
