// Mutations in how a worker's state is saved, read, and deleted.
import { SlowSources } from '../../../lib/kernel/cluster/slow-sources.js';
import { StoreConnection } from '../../../lib/kernel/durability/connection/store-connection.js';
import { CrashWaits } from '../../../lib/kernel/durability/replicas/crash-waits.js';
import { ReplicaRecovery } from '../../../lib/kernel/durability/replicas/replica-recovery.js';
import { SpareReplicas } from '../../../lib/kernel/durability/replicas/spare-replicas.js';
import { DeletionMarks } from '../../../lib/kernel/durability/store/deletion-marks.js';
import { RivalStates } from '../../../lib/kernel/handoff/conflicts/rival-states.js';
import { EndingWitness } from '../../../lib/kernel/registration/ending-witness.js';
import { Expiry } from '../../../lib/kernel/sleep/expiry.js';
import { EndedMessage } from '../../../lib/kernel/workers/fields/ended-message.js';
import { DurableState } from '../../../lib/kernel/workers/revisions/durable-state.js';
import { HeldCast } from '../../../lib/kernel/workers/revisions/held-cast.js';
import type { Outgoing } from '../../../lib/kernel/workers/revisions/outgoing.interface.js';
import { EXPIRE_AFTER_MS } from '../harness/stored-lists.js';
import { announcedChanges } from '../runs/announced-changes.run.js';
import { busyNode } from '../runs/busy-nodes.run.js';
import { crashLoop } from '../runs/crash-waits.run.js';
import { endingRace } from '../runs/ending-races.run.js';
import { linearizableCalls } from '../runs/linearizable-calls.run.js';
import { lostClaim } from '../runs/lost-claim.run.js';
import { quorumStates } from '../runs/quorum-state.run.js';
import { durableStates } from '../runs/replicated-state.run.js';
import { retriedCalls } from '../runs/retried-calls.run.js';
import { rivals } from '../runs/rival-activations.run.js';
import { type Mutation, replaceMethod } from './mutation.interface.js';
import { guaranteeTest } from './runs.js';

const SILENT_LOSS = /^P9: .* no state-lost event said so/;
const STALE_READ = /^P13: stale-read/;

export const stateMutations: readonly Mutation[] = [
  // P9: Durable state
  {
    name: "replies before a handler's changes are replicated",
    violation: /^P9: at/,
    run: (seed) => durableStates(seed, ['dieAfterReply']),
    inject: () =>
      replaceMethod<DurableState, [Outgoing[]], void>(
        DurableState,
        DurableState.prototype['sendOrEnqueue'],
        (_state, _hold, outgoing) => outgoing.forEach((one) => one.send()),
      ),
  },
  {
    name: 'sends the casts of a failed worker without saving its changes',
    violation: /^P9: a cast announced/,
    run: (seed) => announcedChanges(seed, { saver: 'a store', ending: 'fail()', blocksSaves: true }),
    inject: () => replaceMethod<HeldCast, [], void>(HeldCast, HeldCast.prototype.fail, (cast) => cast.send()),
  },
  {
    name: 'leaves deleted entries in the store',
    violation: /saved entries, but should have/,
    run: (seed) => retriedCalls(seed, { hasCollections: true, hasStore: true }, ['crashHosts']),
    inject: () =>
      replaceMethod<StoreConnection, Parameters<StoreConnection['save']>, unknown>(
        StoreConnection,
        StoreConnection.prototype.save,
        (_, save, request) =>
          save({ ...request, entries: request.entries && { ...request.entries, deleted: [] } }),
      ),
  },
  {
    name: "lets the replicas of a worker that can't start leave with their nodes",
    violation: /^lost/,
    run: guaranteeTest('deploy', { condition: 'startsThrow' }),
    inject: () => replaceMethod(SpareReplicas, SpareReplicas.prototype.check, () => undefined),
  },
  {
    name: 'retries a crashing task without waiting for replicas',
    violation: /^P9: .* lost an acknowledged change/,
    run: (seed) => crashLoop(seed, 'task'),
    inject: () => replaceMethod(CrashWaits, CrashWaits.prototype.waitMs, () => 0),
  },

  // P10: Single history
  {
    name: 'continues from whatever replica it finds under a quorum',
    violation: SILENT_LOSS,
    run: (seed) => quorumStates(seed, ['crashMajority']),
    inject: () => replaceMethod(ReplicaRecovery, ReplicaRecovery.prototype['isSure'], () => true),
  },
  {
    name: "doesn't report that two states have diverged",
    violation: SILENT_LOSS,
    run: (seed) => rivals(seed, 'bothSidesWrite', false),
    inject: () => replaceMethod(RivalStates, RivalStates.prototype['reportDivergence'], () => undefined),
  },
  {
    name: 'starts alone during its handshake with a busy node',
    violation: /^P10/,
    run: (seed) => busyNode(seed, 'a node joins beside it alone'),
    inject: () => replaceMethod(SlowSources, SlowSources.prototype.add, () => undefined),
  },

  // P13: Linearizable calls
  {
    name: 'replies without checking its claim',
    violation: STALE_READ,
    run: (seed) => lostClaim(seed, { read: 'read', inFlight: 'nothing' }),
    inject: () =>
      replaceMethod<DurableState, Parameters<DurableState['sendOrEnqueue']>, void>(
        DurableState,
        DurableState.prototype['sendOrEnqueue'],
        (_, sendOrEnqueue, messages) => sendOrEnqueue(messages, false),
      ),
  },
  {
    name: "sends a handler's error even though its claim check failed",
    violation: STALE_READ,
    run: (seed) => lostClaim(seed, { read: 'refuse', inFlight: 'nothing' }),
    inject: () =>
      replaceMethod<EndedMessage, [], void>(EndedMessage, EndedMessage.prototype.fail, (self) => self.send()),
  },

  // P15: Durable endings
  {
    name: 'writes no deletion mark',
    violation: /^P15: returned/,
    run: (seed) => endingRace(seed, 'a node that was never a member unregisters', 'store'),
    inject: () => replaceMethod(DeletionMarks, DeletionMarks.prototype.add, async () => undefined),
  },
  {
    name: 'ends a replicated worker without a witness',
    violation: /^P15: erased/,
    run: (seed) => endingRace(seed, 'the host is paused while a handler stops', 'replicas'),
    inject: () =>
      replaceMethod(EndingWitness, EndingWitness.prototype.commit, async () => ({
        outcome: 'confirmed',
        isUncertain: false,
      })),
  },

  // Expiry
  {
    name: 'expires a worker as soon as it sleeps',
    violation: /^P10: .* had a list from/,
    run: (seed) => linearizableCalls(seed, { faults: ['join'] }),
    inject: () =>
      replaceMethod<Expiry, Parameters<Expiry['sweep']>, Promise<number>>(
        Expiry,
        Expiry.prototype['sweep'],
        (_, sweep, type, pace) => sweep(type, { ...pace, marginMs: -EXPIRE_AFTER_MS }),
      ),
  },
];
