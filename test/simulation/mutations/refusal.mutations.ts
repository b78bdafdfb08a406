// Mutations that let a refused call have an effect, or lose the changes after its rollback.
import { RetriedCall } from '../../../lib/kernel/messaging/retried-call.js';
import { Router } from '../../../lib/kernel/messaging/router.js';
import { WorkerState } from '../../../lib/kernel/workers/state/worker-state.js';
import { CallRecords } from '../../../lib/kernel/workers/deduplication/call-records.js';
import * as retryOptions from '../../../lib/nest/pipeline/retry-options.js';
import { type Delay, lateAttempts } from '../runs/late-attempts.run.js';
import { lateCallers } from '../runs/late-callers.run.js';
import { replacedSteps } from '../runs/replaced-steps.run.js';
import { fieldlessClasses, indexedState, lateBranches } from '../runs/rollbacks.run.js';
import { type Mutation, replaceFunction, replaceMethod } from './mutation.interface.js';

const refused = (delay: Delay): Omit<Mutation, 'name' | 'plant'> => ({
  promise: /^P12: a refused withdrawal/,
  history: { name: `a refused ${delay}`, run: (seed) => lateAttempts(seed, delay) },
  withinSeeds: 2,
});

export function keepRecordsInMemory(): void {
  replaceMethod<CallRecords, unknown[], void>(
    CallRecords,
    CallRecords.prototype.handlerEnded,
    (self, ended, ...args) => {
      ended(...args);
      self.mustSave = false;
    },
  );
}

export const refusalMutations: readonly Mutation[] = [
  { name: "doesn't save the record of a refused retry", ...refused('retry'), plant: keepRecordsInMemory },
  { name: "doesn't save the record of a refused repeat", ...refused('repeat'), plant: keepRecordsInMemory },
  {
    name: "doesn't save the record of a repeat that a guard has refused",
    ...refused('repeat'),
    history: { name: "a guard's refusal", run: (seed) => lateCallers(seed, 'repeat', 'guard') },
    plant: keepRecordsInMemory,
  },
  {
    name: 'forgets a retry that a serialization error has refused',
    ...refused('unserializable retry'),
    plant: () => replaceMethod(CallRecords, CallRecords.prototype.retryFailed, () => undefined),
  },
  {
    name: 'forwards a call from a lost link, whose repeat was refused',
    ...refused('repeat from another node'),
    plant: () => replaceMethod(Router, Router.prototype['linkTo'], () => ({ isLost: false })),
  },
  {
    name: "sends a paused step's call after its successor was refused",
    promise: /^P12: refused withdrawals/,
    history: { name: 'replaced steps', run: (seed) => replacedSteps(seed, 'stays') },
    withinSeeds: 1,
    plant: () => replaceMethod(RetriedCall, RetriedCall.prototype['isStepCurrent'], () => true),
  },
  {
    name: "lets a refused handler's other branches act",
    promise: /^a refused "branch" had an effect/,
    history: { name: 'late branches', run: lateBranches },
    withinSeeds: 1,
    plant: () => replaceMethod(WorkerState, WorkerState.prototype.revoke, () => undefined),
  },
  {
    name: 'keeps an index of the objects that a refused call has discarded',
    promise: /^P9: the coins/,
    history: { name: 'an indexed state', run: indexedState },
    withinSeeds: 1,
    plant: () => replaceMethod(WorkerState, WorkerState.prototype.replaceInstance, () => undefined),
  },
  {
    name: "runs a refused call's task, because its class gets no defaults",
    promise: /^a refused call to Mailer/,
    history: { name: 'classes without state fields', run: fieldlessClasses },
    withinSeeds: 1,
    plant: () => replaceFunction(retryOptions, retryOptions.withDefaults, (_, own) => own),
  },
];
