// Mutations in work that must take effect exactly once: retried calls, tasks, outboxes, and projections.
import { WorkerCollections } from '../../../lib/kernel/workers/collections/worker-collections.js';
import { CallRecords } from '../../../lib/kernel/workers/deduplication/call-records.js';
import { CallerRecords } from '../../../lib/kernel/workers/deduplication/caller-records.js';
import { StepGate } from '../../../lib/kernel/workers/handlers/step-gate.js';
import { Backlog } from '../../../lib/kernel/workers/mailbox/backlog.js';
import { Relays } from '../../../lib/kernel/workers/outbox/relays.js';
import * as misdated from '../../../lib/kernel/workers/reminders/misdated-reminder.js';
import { changed, type SavedTask } from '../../../lib/kernel/workers/tasks/saved-task.js';
import { StartedStep } from '../../../lib/kernel/workers/tasks/started-step.js';
import { Tasks } from '../../../lib/kernel/workers/tasks/tasks.js';
import { lateAttempts } from '../runs/late-attempts.run.js';
import { overloadedLedger } from '../runs/overloaded-ledger.run.js';
import { retriedCalls } from '../runs/retried-calls.run.js';
import { GRACEFUL, tasks } from '../runs/tasks.run.js';
import { workOnWrongClocks } from '../runs/wrong-clocks.run.js';
import { type Mutation, replaceFunction, replaceGetter, replaceMethod } from './mutation.interface.js';
import { guaranteeTest } from './runs.js';

export const workMutations: readonly Mutation[] = [
  // P12: Exactly-once state changes
  {
    name: "doesn't look for a retry's record",
    violation: /^P12: .* was applied twice/,
    run: (seed) => retriedCalls(seed, {}, ['breakLinks']),
    inject: () => replaceMethod(CallerRecords, CallerRecords.prototype.find, () => undefined),
  },
  {
    name: 'refuses a repeated key whose first call is still queued',
    violation: /^P12: .* was refused, although/,
    run: overloadedLedger,
    inject: () => replaceMethod(Backlog, Backlog.prototype.hasKey, () => false),
  },
  {
    name: "doesn't save the record of a refused retry",
    violation: /^P12: a refused withdrawal/,
    run: (seed) => lateAttempts(seed, 'retry'),
    inject: () =>
      replaceMethod<CallRecords, unknown[], void>(
        CallRecords,
        CallRecords.prototype.handlerEnded,
        (records, handlerEnded, ...args) => {
          handlerEnded(...args);
          records.mustSave = false;
        },
      ),
  },

  // P14: Durable tasks
  {
    name: "gives a task's steps new keys in each activation",
    violation: /^P14\.2: .* got another key/,
    run: (seed) => tasks(seed, 'replicas', ['crash']),
    inject: () =>
      replaceMethod<Tasks, [SavedTask], SavedTask>(Tasks, Tasks.prototype['adopt'], (_, adopt, found) =>
        adopt(changed(found, { id: `${found.data.id}+` })),
      ),
  },
  {
    name: 'moves a worker without waiting for its steps',
    violation: /^P14\.5: /,
    run: (seed) => tasks(seed, 'replicas', GRACEFUL),
    inject: () => replaceMethod(StepGate, StepGate.prototype.enter, () => true),
  },
  {
    name: "doesn't undo a saga's step that has no result",
    violation: /^partial/,
    run: guaranteeTest('one', { sagas: 'yes' }),
    inject: () =>
      replaceGetter(
        StartedStep,
        (step) => step.mayHaveRun,
        () => false,
      ),
  },
  {
    name: "doesn't correct a repeating reminder that a wrong clock has scheduled",
    violation: /^P14: the reminder of "ticker" has stalled/,
    run: (seed) => workOnWrongClocks(seed, 'longJump'),
    inject: () => replaceFunction(misdated, misdated.correctedReminder, (_, reminder) => reminder),
  },

  // Outboxes and projections
  {
    name: 'queues callers behind all outbox messages',
    // A time below 10 s is before the faults have ended.
    violation: /^starved: .* at \d{4} .* letters/,
    run: guaranteeTest('one', { mail: 'bursts' }),
    inject: () => replaceMethod(Relays, Relays.prototype.queueFor, () => undefined),
  },
  {
    name: "doesn't project changed entries",
    violation: /^table/,
    run: guaranteeTest('one', { books: 'yes' }),
    inject: () => replaceMethod(WorkerCollections, WorkerCollections.prototype.changedIn, () => []),
  },
];
