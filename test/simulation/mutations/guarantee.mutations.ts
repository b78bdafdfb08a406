// Mutations that only some kinds of class or condition expose. The guarantee test must detect each from outside.
import { ExpectedMembers } from '../../../lib/kernel/cluster/expected-members.js';
import { MemoryPressure } from '../../../lib/kernel/cluster/memory-pressure.js';
import { ReplicaNodeChoice } from '../../../lib/kernel/durability/replicas/replica-node-choice.js';
import { SpareReplicas } from '../../../lib/kernel/durability/replicas/spare-replicas.js';
import { RivalStates } from '../../../lib/kernel/handoff/conflicts/rival-states.js';
import { OutgoingMoves } from '../../../lib/kernel/handoff/outgoing-moves.js';
import { Activation } from '../../../lib/kernel/workers/activation.js';
import { HandoffHooks } from '../../../lib/kernel/workers/handoff-hooks.js';
import { DurableState } from '../../../lib/kernel/workers/revisions/durable-state.js';
import { StartedStep } from '../../../lib/kernel/workers/tasks/started-step.js';
import { TaskField } from '../../../lib/kernel/workers/tasks/task-field.js';
import { type Guarantee, PLAIN, type Plan, textOf } from '../guarantees/plan.js';
import { testGuarantee } from '../guarantees/run.js';
import type { SimulatedHistory } from './histories.js';
import { type Mutation, replaceFunction, replaceGetter, replaceMethod } from './mutation.interface.js';
import { WorkerCollections } from '../../../lib/kernel/workers/collections/worker-collections.js';
import { Checkpoint } from '../../../lib/kernel/workers/fields/checkpoint.js';
import { Registrar } from '../../../lib/kernel/registration/registrar.js';
import { Unregistrar } from '../../../lib/kernel/registration/unregistrar.js';
import { Inbox } from '../../../lib/kernel/workers/outbox/inbox.js';
import { OutboxLimits } from '../../../lib/kernel/workers/outbox/outbox-limits.js';
import { OutboxRelay } from '../../../lib/kernel/workers/outbox/outbox-relay.js';
import { RelayTask } from '../../../lib/kernel/workers/outbox/relay-task.js';
import { Relays } from '../../../lib/kernel/workers/outbox/relays.js';
import type { Delivery } from '../../../lib/protocol/relay-messages.js';
import { MemberLists } from '../../../lib/kernel/cluster/member-lists.js';
import { Router } from '../../../lib/kernel/messaging/router.js';
import { WorkerState } from '../../../lib/kernel/workers/state/worker-state.js';
import * as retryOptions from '../../../lib/nest/pipeline/retry-options.js';
import { WorkerNotFoundError } from '../../../lib/common/errors/index.js';
import type { Message } from '../../../lib/kernel/workers/mailbox/message.js';
import * as registryIndex from '../../../lib/kernel/registry/registry-index.js';
import { deletedReceiver } from '../runs/deleted-receiver.run.js';
import { ignoreSlowDials } from './busy.mutations.js';
import { keepRecordsInMemory } from './refusal.mutations.js';

export function historyOf(guarantee: Guarantee, features: Partial<Plan>): SimulatedHistory {
  const plan = { ...PLAIN, ...features };
  return {
    name: `the guarantee "${guarantee}" with ${textOf(plan)}`,
    run: (seed) => testGuarantee(guarantee, seed, plan),
  };
}

/** Makes receivers judge each delivery by other numbers. */
function misread(numbers: Partial<Delivery>): void {
  replaceMethod<Inbox, [Delivery], unknown>(
    Inbox,
    Inbox.prototype['resultWithoutHandler'],
    (_, judge, delivery) => judge({ ...delivery, ...numbers }),
  );
}

export const guaranteeMutations: readonly Mutation[] = [
  ...(['direct', 'database'] as const).map((links) => ({
    name: `takes a slow node's names for free, with ${links} links`,
    promise: /^(lost|stale)/,
    history: historyOf('deploy', { slow: 'old', nodes: '2', links }),
    withinSeeds: 20,
    plant() {
      ignoreSlowDials();
      replaceMethod(MemberLists, MemberLists.prototype.peersListing, () => []);
    },
  })),
  {
    name: 'gives a name back to the older of two local objects',
    promise: /^evicted/,
    history: historyOf('quorum', { devices: 'yes', fault: 'pause' }),
    withinSeeds: 40,
    plant: () =>
      replaceFunction(registryIndex, registryIndex.winsConflict, (wins, a, b) =>
        a.isPinned ? wins(b, a) : wins(a, b),
      ),
  },
  {
    name: "doesn't tell local objects that they have lost their names",
    promise: /^untold/,
    history: historyOf('one', { devices: 'yes', fault: 'pause' }),
    withinSeeds: 4,
    plant: () => replaceMethod(Activation, Activation.prototype['runDieHook'], async () => undefined),
  },
  {
    name: "doesn't replace local objects, but reports that it has",
    promise: /^unreachable/,
    history: historyOf('one', { devices: 'yes', fault: 'pause' }),
    withinSeeds: 4,
    plant: () =>
      replaceMethod<Registrar, [string, ...unknown[]], unknown>(
        Registrar,
        Registrar.prototype.registerLocal,
        async (self, register, name, ...rest) => self['parts'].index.lookup(name) ?? register(name, ...rest),
      ),
  },
  {
    name: 'applies the first attempt of a call whose retry was refused',
    promise: /^refused/,
    history: historyOf('retry', { refusals: 'returns', fault: 'pause', restarts: 'yes', workers: '40' }),
    firstSeed: 20,
    withinSeeds: 100,
    plant() {
      keepRecordsInMemory();
      // Either protection alone stops an attempt that has waited in a paused node.
      replaceMethod(Router, Router.prototype['linkTo'], () => ({ isLost: false }));
    },
  },
  {
    name: 'keeps the entry that a branch makes after its handler threw',
    promise: /^refused/,
    history: historyOf('one', { refusals: 'branches' }),
    withinSeeds: 2,
    plant: () => replaceMethod(WorkerState, WorkerState.prototype.revoke, () => undefined),
  },
  {
    name: 'adds entries to a discarded array after a rollback',
    promise: /^lost/,
    history: historyOf('one', { refusals: 'throws', rollback: 'yes', index: 'yes' }),
    withinSeeds: 2,
    plant: () => replaceMethod(WorkerState, WorkerState.prototype.replaceInstance, () => undefined),
  },
  ...(['task', 'outbox'] as const).map((clerk) => ({
    name: `passes on a refused order through its only field, the ${clerk}`,
    promise: /^refused: .* order/,
    history: historyOf('one', { refusals: 'throws', rollback: 'yes', options: 'workerDefaults', clerk }),
    withinSeeds: 5,
    plant: () => replaceFunction(retryOptions, retryOptions.withDefaults, (_, own) => own),
  })),
  {
    name: 'reports a sleeping worker as missing',
    promise: /^missing/,
    history: historyOf('store', { refs: 'existing', idleMs: '50' }),
    firstSeed: 4,
    withinSeeds: 2,
    plant: () =>
      replaceMethod<Router, [Message], void>(Router, Router.prototype['sendAsleep'], (_, __, message) =>
        message.reply(new WorkerNotFoundError(message.name)),
      ),
  },
  {
    name: 'keeps the changes of a handler that threw',
    promise: /^kept/,
    history: historyOf('one', { books: 'yes' }),
    withinSeeds: 2,
    plant: () => replaceMethod(Checkpoint, Checkpoint.prototype.rollBackQuietly, () => undefined),
  },
  {
    name: 'applies a repeated outbox message',
    promise: /^money/,
    history: historyOf('one', { books: 'yes', latencyMs: '40' }),
    firstSeed: 29,
    withinSeeds: 60,
    plant: () => misread({ stamp: Infinity }),
  },
  {
    name: "forgets a deleted receiver's marks",
    promise: /^twice/,
    history: { name: "a sender's crash after its receiver's deletion", run: () => deletedReceiver('ref') },
    withinSeeds: 1,
    plant: () => replaceMethod(Inbox, Inbox.prototype.archive, () => undefined),
  },
  {
    name: 'lets an outbox message overtake one that has failed',
    promise: /^money/,
    history: historyOf('one', { books: 'yes', fault: 'powerLoss' }),
    firstSeed: 25,
    withinSeeds: 40,
    plant: () => misread({ after: 0 }),
  },
  {
    name: 'refuses the sends that a full outbox needs to drain',
    promise: /^stuck/,
    history: historyOf('one', { mail: 'bursts' }),
    withinSeeds: 2,
    plant: () =>
      replaceMethod<OutboxLimits, [string, number, number], void>(
        OutboxLimits,
        OutboxLimits.prototype.admit,
        (_, admit, to, stamp, bytes) => admit(to, stamp, bytes),
      ),
  },
  {
    name: "lets an outbox message wait for its sender's deletion",
    promise: /^undeleted/,
    history: historyOf('one', { mail: 'bursts' }),
    withinSeeds: 3,
    plant: () => replaceMethod(OutboxRelay, OutboxRelay.prototype.waitsFor, () => false),
  },
  {
    name: 'queues callers behind all outbox messages',
    // A time below 10 s is before the faults have ended.
    promise: /^starved: .* at \d{4} .* letters/,
    history: historyOf('one', { mail: 'bursts' }),
    withinSeeds: 3,
    plant: () => replaceMethod(Relays, Relays.prototype.queueFor, () => undefined),
  },
  {
    name: 'keeps sending an outbox message that crashes its node',
    promise: /^poison/,
    history: historyOf('store', { mail: 'poison' }),
    withinSeeds: 2,
    plant: () => replaceMethod(RelayTask, RelayTask.prototype.crashed, () => undefined),
  },
  {
    name: "doesn't project changed entries",
    promise: /^table/,
    history: historyOf('one', { books: 'yes' }),
    withinSeeds: 2,
    plant: () => replaceMethod(WorkerCollections, WorkerCollections.prototype.changedIn, () => []),
  },
  {
    name: 'deletes a worker before its relays have finished',
    promise: /^ending/,
    history: historyOf('store', { books: 'yes', deletes: 'workers', storeFaults: 'oneOutage' }),
    withinSeeds: 2,
    plant: () => replaceMethod(Unregistrar, Unregistrar.prototype['hasRelays'], () => false),
  },
  {
    name: "doesn't undo a saga's step that has no result",
    promise: /^partial/,
    history: historyOf('one', { sagas: 'yes' }),
    withinSeeds: 10,
    plant: () =>
      replaceGetter(
        StartedStep,
        (step) => step.mayHaveRun,
        () => false,
      ),
  },
  {
    name: 'aborts a saga that has committed',
    promise: /^partial/,
    history: historyOf('one', { sagas: 'yes' }),
    firstSeed: 4,
    withinSeeds: 5,
    plant: () => replaceMethod(TaskField, TaskField.prototype.commit, () => undefined),
  },
  {
    name: "lets the replicas of a worker that can't start leave with their nodes",
    promise: /^lost/,
    history: historyOf('deploy', { condition: 'startsThrow' }),
    withinSeeds: 5,
    plant: () => replaceMethod(SpareReplicas, SpareReplicas.prototype.check, () => undefined),
  },
  {
    name: 'acknowledges changes that its full peer has rejected',
    promise: /^lost/,
    history: historyOf('one', { condition: 'memoryFull', nodes: '2' }),
    withinSeeds: 10,
    plant() {
      replaceMethod(
        MemoryPressure,
        MemoryPressure.prototype.admitsReplica,
        (memory: MemoryPressure) => !memory['isCritical'](),
      );
      replaceMethod<ReplicaNodeChoice, [string], boolean>(
        ReplicaNodeChoice,
        ReplicaNodeChoice.prototype.isAtLimit,
        (choice, _, node) => choice.isFull(node),
      );
    },
  },
  {
    name: 'drops the unsaved casts of the workers that it gives up with its store',
    promise: /^(announced|reordered)/,
    history: historyOf('store', { storeFaults: 'oneOutage', casts: 'yes' }),
    withinSeeds: 20,
    plant: () =>
      replaceMethod<OutgoingMoves, Parameters<OutgoingMoves['move']>, void>(
        OutgoingMoves,
        OutgoingMoves.prototype.move,
        (moves, move, row, ...rest) => {
          const { host, supervisor } = moves['parts'];
          if (host.stateOf(row.name)?.isSaved === false) supervisor.stepAside(row);
          move(row, ...rest);
        },
      ),
  },
  {
    name: "takes a silent member's names for free after joining",
    promise: /^(lost|stale)/,
    history: historyOf('deploy', { slow: 'old' }),
    firstSeed: 5,
    withinSeeds: 30,
    plant() {
      ignoreSlowDials();
      replaceMethod<ExpectedMembers, Parameters<ExpectedMembers['memberListed']>, void>(
        ExpectedMembers,
        ExpectedMembers.prototype.memberListed,
        (expected, _, info) => expected.memberNamed(info, info),
      );
    },
  },
  {
    name: 'keeps an outdated activation that has both handoff hooks',
    promise: /^lost/,
    history: historyOf('one', { fault: 'pause', begin: 'resume', conflict: 'reloads' }),
    firstSeed: 3,
    withinSeeds: 10,
    plant: () => replaceMethod(RivalStates, RivalStates.prototype['isOutdated'], () => false),
  },
  {
    name: 'lets an outdated activation hand over its own state fields',
    promise: /^(returned|doubled)/,
    history: historyOf('retry', {
      fault: 'pause',
      begin: 'resume',
      conflict: 'merges',
      deletes: 'entries',
      state: 'collection',
    }),
    firstSeed: 3,
    withinSeeds: 10,
    plant: () => replaceMethod(HandoffHooks, HandoffHooks.prototype['replaceFields'], () => undefined),
  },
  {
    name: 'keeps no lineage for a class that has only reminders',
    promise: /^(lost|returned|doubled)/,
    history: historyOf('retry', { fault: 'pause', state: 'reminders', deletes: 'entries' }),
    firstSeed: 3,
    withinSeeds: 10,
    plant: () =>
      replaceGetter(
        DurableState,
        (state) => state.lineage,
        () => undefined,
      ),
  },
  {
    name: "sends a timer's cast without saving the timer's change",
    promise: /^announced/,
    history: historyOf('one', { writer: 'timer', workers: '40' }),
    withinSeeds: 10,
    plant: () =>
      replaceMethod<Activation, Parameters<Activation['sendWhenSaved']>, void>(
        Activation,
        Activation.prototype.sendWhenSaved,
        (activation, _, send) => activation.sendWithoutCapture(send),
      ),
  },
];
