// Mutations in claim checks (guarantee P13), the roster, and expiry.
import { ClaimChecks } from '../../../lib/kernel/durability/store/claim-checks.js';
import { Roster } from '../../../lib/kernel/durability/roster/roster.js';
import { Expiry } from '../../../lib/kernel/sleep/expiry.js';
import { EndedMessage } from '../../../lib/kernel/workers/fields/ended-message.js';
import { DurableState } from '../../../lib/kernel/workers/revisions/durable-state.js';
import { EXPIRE_AFTER_MS } from '../harness/stored-lists.js';
import { linearizableCalls } from '../runs/linearizable-calls.run.js';
import { longPartition } from '../runs/long-partition.run.js';
import { type LostClaim, lostClaim } from '../runs/lost-claim.run.js';
import type { SimulatedHistory } from './histories.js';
import { replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';

const STALE = /^P13: stale-read/;

const anyFaults: SimulatedHistory = {
  name: 'any faults with a store',
  run: (seed) => linearizableCalls(seed),
};

const partitioned: SimulatedHistory = {
  name: 'a long partition with a store',
  run: (seed) => longPartition(seed, { nodes: 3, cutOff: [2] }),
};

function afterLostClaim(claim: LostClaim): SimulatedHistory {
  return { name: `${claim.read} with ${claim.inFlight} in flight`, run: (seed) => lostClaim(seed, claim) };
}

/** Lets messages go without a check of their own while `isCovered` is true. */
function skipCheckIf(isCovered: (state: DurableState) => boolean): void {
  replaceMethod<DurableState, Parameters<DurableState['sendOrEnqueue']>, void>(
    DurableState,
    DurableState.prototype['sendOrEnqueue'],
    (state, sendOrEnqueue, messages, mayBeStale, isRead) =>
      sendOrEnqueue(messages, mayBeStale && !isCovered(state), isRead),
  );
}

export const linearizableMutations: readonly Mutation[] = [
  {
    name: 'skips the claim check',
    promise: STALE,
    history: afterLostClaim({ read: 'read', inFlight: 'nothing' }),
    withinSeeds: 1,
    plant: () => replaceMethod(ClaimChecks, ClaimChecks.prototype.isNeeded, () => false),
  },
  {
    name: 'checks its claims only while in doubt, even with linearizable',
    promise: STALE,
    history: anyFaults,
    firstSeed: 8,
    withinSeeds: 20,
    plant: () => replaceMethod(ClaimChecks, ClaimChecks.prototype['isLinearizable'], () => false),
  },
  {
    name: 'lets a save in flight count as a claim check',
    promise: STALE,
    history: afterLostClaim({ read: 'peek', inFlight: 'a save' }),
    withinSeeds: 1,
    plant: () => skipCheckIf((state) => !state['isLatestRevisionSaved']),
  },
  {
    name: 'lets a claim check in flight count for a later read',
    promise: STALE,
    history: afterLostClaim({ read: 'read', inFlight: 'a check' }),
    withinSeeds: 1,
    plant: () => skipCheckIf((state) => state['checks'] === 'running'),
  },
  {
    name: "sends a handler's error even though its claim check failed",
    promise: STALE,
    history: afterLostClaim({ read: 'refuse', inFlight: 'nothing' }),
    withinSeeds: 1,
    plant: () =>
      replaceMethod<EndedMessage, [], void>(EndedMessage, EndedMessage.prototype.fail, (self) => self.send()),
  },
  {
    name: "doesn't check its claims while its peers are quiet",
    promise: STALE,
    history: partitioned,
    withinSeeds: 3,
    plant: () =>
      replaceGetter(
        ClaimChecks,
        (checks) => checks.isInDoubt,
        () => false,
      ),
  },
  {
    name: 'claims workers while it is outnumbered',
    promise: /^the larger side lost its claim/,
    history: partitioned,
    withinSeeds: 1,
    plant: () => replaceMethod(Roster, Roster.prototype.whenClaimable, () => undefined),
  },
  {
    name: 'expires a worker as soon as it sleeps',
    promise: /^P10: .* had a list from/,
    history: { name: 'joins with expiry', run: (seed) => linearizableCalls(seed, { faults: ['join'] }) },
    withinSeeds: 20,
    plant: () =>
      replaceMethod<Expiry, Parameters<Expiry['sweep']>, Promise<number>>(
        Expiry,
        Expiry.prototype['sweep'],
        (_, sweep, type, pace) => sweep(type, { ...pace, marginMs: -EXPIRE_AFTER_MS }),
      ),
  },
];
