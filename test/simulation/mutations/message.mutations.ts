// Mutations in the delivery of calls, casts, subscriptions, and group messages.
import { CallCycleError } from '../../../lib/index.js';
import { CallCycles } from '../../../lib/kernel/messaging/call-cycles.js';
import { type WaitingCall, WorkerWaits } from '../../../lib/kernel/workers/worker-waits.js';
import { GroupMembers } from '../../../lib/kernel/groups/group-members.js';
import { LocalMessages } from '../../../lib/kernel/messaging/local-messages.js';
import { MessageOrder } from '../../../lib/kernel/messaging/message-order.js';
import { PublishReceipt } from '../../../lib/kernel/groups/publish-receipt.js';
import { RemoteMessages } from '../../../lib/kernel/messaging/remote-messages.js';
import { Queries } from '../../../lib/kernel/monitoring/queries.js';
import type { Row } from '../../../lib/kernel/registry/row.js';
import { OutputFollower } from '../../../lib/kernel/streams/output-follower.js';
import { Activation } from '../../../lib/kernel/workers/activation.js';
import { NotHandledError } from '../../../lib/kernel/workers/api/not-handled.error.js';
import { Mailbox } from '../../../lib/kernel/workers/mailbox/mailbox.js';
import type { Message } from '../../../lib/kernel/workers/mailbox/message.js';
import { LiveTopic } from '../../../lib/kernel/workers/readers/live-topic.js';
import { Topic } from '../../../lib/kernel/workers/readers/topic.js';
import type { Outgoing } from '../../../lib/kernel/workers/revisions/outgoing.interface.js';
import { gentle } from '../model/models.js';
import { callCycles } from '../runs/call-cycles.run.js';
import { casts } from '../runs/casts.run.js';
import { floods } from '../runs/full-mailboxes.run.js';
import { interruptedMoves } from '../runs/interrupted-moves.run.js';
import { queries } from '../runs/node-queries.run.js';
import { movesUnderWay } from '../runs/order-across-moves.run.js';
import { outputs, subscriptions } from '../runs/subscriptions.run.js';
import { type Mutation, replaceGetter, replaceMethod } from './mutation.interface.js';
import { guaranteeTest, randomPlans } from './runs.js';

export const messageMutations: readonly Mutation[] = [
  // P7: Deadlines
  {
    name: 'waits for the reply to a query without a deadline',
    violation: /^P7/,
    run: queries,
    inject: () =>
      replaceMethod<Queries, [string, string, unknown, number], Promise<unknown>>(
        Queries,
        Queries.prototype.ask,
        (_, ask, node, topic, data) => ask(node, topic, data, 3_600_000),
      ),
  },
  {
    name: 'waits for a handler without a deadline',
    violation: /^P7/,
    run: randomPlans(gentle),
    inject: () =>
      replaceMethod<LocalMessages, [Message], void>(
        LocalMessages,
        LocalMessages.prototype.deliver,
        (_, deliver, message) => deliver(withoutDeadline(message)),
      ),
  },

  // Delivery and order
  {
    name: 'fails a call as not handled when the link breaks after it was sent',
    violation: /^a message that failed as not handled was handled/,
    run: interruptedMoves,
    inject: () =>
      replaceMethod<RemoteMessages, [string], void>(
        RemoteMessages,
        RemoteMessages.prototype.nodeUnlinked,
        ({ sent }, _, node) =>
          sent.nodeUnlinked(node, (message) => message.reply(new NotHandledError(node, 'the link was lost'))),
      ),
  },
  {
    name: 'sends new messages to a moved worker before older messages have arrived',
    violation: /^order/,
    run: movesUnderWay,
    inject: () => replaceMethod(MessageOrder, MessageOrder.prototype.workerMoved, () => undefined),
  },
  {
    name: "doesn't report queued casts as dropped when their worker is unregistered",
    violation: /^losses: .* told as dropped 0 times/,
    run: casts,
    inject: () =>
      replaceMethod<Mailbox, [], Message[]>(Mailbox, Mailbox.prototype.close, (_, close) =>
        close().filter(({ kind }) => kind === 'call'),
      ),
  },
  {
    name: 'has no mailbox limit',
    violation: /^bounds: \d+ messages wait/,
    run: floods,
    inject: () =>
      replaceGetter(
        Activation,
        (self) => self['limit'],
        () => Infinity,
      ),
  },

  // P11: No silent gaps
  {
    name: 'sends events before the state is stored',
    violation: /^P11: .* has lost .*delivered entr/,
    run: (seed) => subscriptions(seed, 'a store under a quorum', ['crashWithoutDatabase']),
    inject: () =>
      replaceMethod<Topic, [Outgoing], void>(Topic, Topic.prototype['release'], (_topic, _release, event) =>
        event.send(),
      ),
  },
  {
    name: "doesn't evaluate a live query again after a change",
    violation: /^P11: .* live query .* entries at rest/,
    run: (seed) => subscriptions(seed, 'replicas under ring()', ['breakLinks']),
    inject: () => replaceMethod(LiveTopic, LiveTopic.prototype.stateSettled, () => undefined),
  },
  {
    name: 'repeats an output from its start after a gap',
    violation: /^P11: .* doesn't follow its entry/,
    run: (seed) => outputs(seed, 'replicas under ring()', ['breakLinks']),
    inject: () =>
      replaceMethod<OutputFollower, [{ type: string }, number], boolean>(
        OutputFollower,
        OutputFollower.prototype['next'],
        (follower, next, value, weight) => {
          if (value.type === 'snapshot') Object.assign(follower, { count: 0, lastId: undefined });
          return next(value, weight);
        },
      ),
  },

  // P18: No skipped members
  {
    name: 'leaves restarting members out of their groups',
    violation: /^skipped/,
    run: guaranteeTest('one', { groups: 'added', start: '800' }),
    inject: () => changeMembers((members) => members.filter(({ isListed }) => isListed)),
  },
  {
    name: "sends a group message to both of a restarting member's rows",
    violation: /^doubled: .* group/,
    run: guaranteeTest('one', { groups: 'added', start: '800' }),
    inject: () => changeMembers((members) => [...members, ...members.filter(({ isListed }) => !isListed)]),
  },
  {
    name: "doesn't report a publish that its host never confirms",
    violation: /^skipped/,
    run: guaranteeTest('one', { groups: 'added', fault: 'powerLoss' }),
    inject: () => replaceMethod(PublishReceipt, PublishReceipt.prototype.settle, () => undefined),
  },

  // P19: No deadlocks
  {
    name: "doesn't look for cycles of calls",
    violation: /^P19: .* is stuck/,
    run: callCycles,
    inject: () => replaceMethod(CallCycles, CallCycles.prototype.callEntered, () => undefined),
  },
  {
    name: 'takes a long wait for a cycle',
    violation: /^P19: .* without a cycle/,
    run: callCycles,
    inject: () =>
      replaceMethod<WorkerWaits, [string], boolean>(
        WorkerWaits,
        WorkerWaits.prototype.hasQueuedCall,
        (waits, has, name) => {
          const call = waits['activations']
            .get(name)
            ?.mailbox.waitingMessages.find(({ chain }) => chain.length > 0);
          call?.reply(new CallCycleError(call.pattern, []));
          return has(name);
        },
      ),
  },
  {
    name: 'runs a call that it has failed because of a cycle',
    violation: /^P19: the refused calls that ran/,
    run: callCycles,
    inject: () =>
      replaceMethod<WorkerWaits, [WaitingCall, CallCycleError], boolean>(
        WorkerWaits,
        WorkerWaits.prototype.withdraw,
        (waits, withdraw, call, error) => {
          const queued = waits['activations'].get(call.name)!.mailbox.waitingMessages;
          const isWithdrawn = withdraw(call, error);
          for (const message of queued) if (message.isAnswered) message.deadline = Infinity;
          return isWithdrawn;
        },
      ),
  },
];

function changeMembers(change: (members: Row[]) => Row[]): void {
  replaceMethod<GroupMembers, [string], Row[]>(GroupMembers, GroupMembers.prototype.of, (_, of, group) =>
    change(of(group)),
  );
}

/**
 * Returns the message without its deadline. Uses a proxy, because messages have getters and state that a copy
 * would lose.
 */
function withoutDeadline(message: Message): Message {
  return new Proxy(message, {
    get(target, key) {
      if (key === 'deadline') return Infinity;
      const value: unknown = Reflect.get(target, key);
      return typeof value === 'function' ? (value.bind(target) as unknown) : value;
    },
  });
}
