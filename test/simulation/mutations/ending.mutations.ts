// Mutations in the endings of workers (guarantee P15).
import { KernelNode } from '../../../lib/kernel/assembly/kernel-node.js';
import { ClaimAudit } from '../../../lib/kernel/durability/store/claim-audit.js';
import { DeletionMarks } from '../../../lib/kernel/durability/store/deletion-marks.js';
import { MissingRows } from '../../../lib/kernel/durability/store/missing-rows.js';
import { StoreSaver } from '../../../lib/kernel/durability/store/store-saver.js';
import { type OwnClaim, StoredNames } from '../../../lib/kernel/durability/store/stored-names.js';
import * as retries from '../../../lib/kernel/messaging/retried-call.js';
import { EndingWitness } from '../../../lib/kernel/registration/ending-witness.js';
import type { EndingCommit } from '../../../lib/kernel/registry/ending-commit.interface.js';
import { LogPublisher } from '../../../lib/kernel/registry/log-publisher.js';
import type { Row } from '../../../lib/kernel/registry/row.js';
import { scopeStorage } from '../../../lib/kernel/workers/handlers/call-scope.js';
import { DurableState } from '../../../lib/kernel/workers/revisions/durable-state.js';
import { type EndingRace, endingRace } from '../runs/ending-races.run.js';
import { type EndingSetup, endings } from '../runs/endings.run.js';
import type { SimulatedHistory } from './histories.js';
import { type Mutation, replaceFunction, replaceMethod } from './mutation.interface.js';

function race(name: EndingRace, setup: EndingSetup): SimulatedHistory {
  return { name: `${name}, with ${setup}`, run: (seed) => endingRace(seed, name, setup) };
}

export const endingMutations: readonly Mutation[] = [
  {
    name: 'restarts a worker whose row is gone',
    promise: /^P15: erased/,
    history: race('a partitioned host unregisters', 'linearizable'),
    withinSeeds: 1,
    plant: () => replaceMethod(StoreSaver, StoreSaver.prototype['endsWithoutRow'], async () => false),
  },
  ...(['handler', 'reminder'] as const).map((caller): Mutation => ({
    name: `saves the last changes of a ${caller} before it deletes the row`,
    promise: /^P15: (returned|unfinished)/,
    history: race(`the host crashes while a ${caller} stops`, 'linearizable'),
    withinSeeds: 8,
    plant: () => replaceMethod(DurableState, DurableState.prototype.seal, () => undefined),
  })),
  {
    name: 'writes no deletion mark',
    promise: /^P15: returned/,
    history: race('a node that was never a member unregisters', 'store'),
    withinSeeds: 1,
    plant: () => replaceMethod(DeletionMarks, DeletionMarks.prototype.add, async () => undefined),
  },
  {
    name: "doesn't check its workers' rows after a stall",
    promise: /^P15: returned/,
    history: race('a paused host resumes after the ending was forgotten', 'store'),
    withinSeeds: 1,
    plant: () => replaceMethod(ClaimAudit, ClaimAudit.prototype['checkAll'], async () => true),
  },
  {
    name: 'ends a stall before its peers have read its rows',
    promise: /^P15: returned/,
    history: race("a paused host reads its peers' rows before they read its own", 'replicas'),
    withinSeeds: 1,
    plant: () => replaceMethod(LogPublisher, LogPublisher.prototype.isBacklogRead, () => true),
  },
  {
    name: 'ends a replicated worker without a witness',
    promise: /^P15: erased/,
    history: race('the host is paused while a handler stops', 'replicas'),
    withinSeeds: 1,
    plant: () =>
      replaceMethod(EndingWitness, EndingWitness.prototype.commit, async () => ({
        outcome: 'confirmed',
        isUncertain: false,
      })),
  },
  {
    name: "passes a call's first attempt to a later registration",
    promise: /^P15: reapplied/,
    history: race('the first attempt of a call arrives late over an open link', 'store'),
    withinSeeds: 1,
    plant: () =>
      replaceFunction(retries, retries.otherRegistrationError, (check, self, message, row) =>
        message.attempt?.isRetry ? check(self, message, row) : undefined,
      ),
  },
  {
    name: "deletes another node's row after a failed start",
    promise: /^P15: erased/,
    history: race('a first start fails on one node and succeeds on another', 'linearizable'),
    withinSeeds: 1,
    plant: () =>
      replaceMethod<StoredNames, [Row, OwnClaim?], Promise<EndingCommit>>(
        StoredNames,
        StoredNames.prototype.remove,
        (_, remove, row, claim) => remove(row, claim),
      ),
  },
  {
    name: 'deletes the row of another registration',
    promise: /^P15: erased the restored row/,
    history: race('a backup is restored over a recreated worker', 'store'),
    withinSeeds: 1,
    plant: () => replaceMethod(MissingRows, MissingRows.prototype.isDeleted, async () => true),
  },
  {
    name: "lets a handler wait for its own worker's ending",
    promise: /^P7: at rest, unregisterSelf failed/,
    history: {
      name: 'handlers that unregister their own name',
      run: (seed) => endings(seed, 'store', { faults: ['join'], endings: ['unregisterSelf'] }),
    },
    withinSeeds: 1,
    plant: () =>
      replaceMethod<KernelNode, [string], Promise<boolean>>(
        KernelNode,
        KernelNode.prototype.unregister,
        (_, unregister, name) => scopeStorage.run(undefined, unregister, name),
      ),
  },
];
