// Mutations in message delivery. A message must be handled at most once, have an outcome by its deadline, and
// not fail because its worker moves (guarantees P5 and P7).
import { FailureDetector } from '../../../lib/kernel/cluster/failure-detector.js';
import type { Member } from '../../../lib/kernel/cluster/member.js';
import { NodeUnavailableError, WorkerNotFoundError } from '../../../lib/common/errors/index.js';
import { MessageOrder } from '../../../lib/kernel/messaging/message-order.js';
import { LocalMessages } from '../../../lib/kernel/messaging/local-messages.js';
import { ParkedMessages } from '../../../lib/kernel/messaging/parked-messages.js';
import { RemoteMessages } from '../../../lib/kernel/messaging/remote-messages.js';
import { Router, type RouterParts } from '../../../lib/kernel/messaging/router.js';
import { Queries } from '../../../lib/kernel/monitoring/queries.js';
import { Activation } from '../../../lib/kernel/workers/activation.js';
import { NotHandledError } from '../../../lib/kernel/workers/api/not-handled.error.js';
import { Mailbox } from '../../../lib/kernel/workers/mailbox/mailbox.js';
import type { Message, ReplyTarget } from '../../../lib/kernel/workers/mailbox/message.js';
import {
  asked,
  crossing,
  crowded,
  flooded,
  gentle,
  interrupted,
  rolling,
  rough,
  shortlyCut,
  travelling,
  unanswered,
} from './histories.js';
import { replaceGetter, replaceMethod, type Mutation } from './mutation.interface.js';

export const messageMutations: readonly Mutation[] = [
  {
    name: 'waits for the reply to a query without a deadline',
    promise: /^P7/,
    history: asked,
    withinSeeds: 5,
    plant: () =>
      replaceMethod<Queries, [string, string, unknown, number], Promise<unknown>>(
        Queries,
        Queries.prototype['ask'],
        (_, ask, node, topic, data) => ask(node, topic, data, 3_600_000),
      ),
  },
  {
    name: "closes a responsive node's link while delayed messages may still arrive",
    promise: /^P7/,
    history: shortlyCut,
    withinSeeds: 3,
    plant: () =>
      replaceMethod<FailureDetector, [Member], boolean>(
        FailureDetector,
        FailureDetector.prototype['isCutOff'],
        (detector, _, member) => detector.isQuiet(member),
      ),
  },
  {
    name: 'drops a call to a worker that has moved away',
    promise: /^P5/,
    history: rolling,
    firstSeed: 2,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<Router, [string, Message, boolean], void>(
        Router,
        Router.prototype['forward'],
        (_, forward, to, message, hasWaited) => {
          if (message.hops === 0) forward(to, message, hasWaited);
        },
      ),
  },
  {
    name: 'loses the messages queued for a moving worker',
    promise: /^P5/,
    history: rolling,
    withinSeeds: 10,
    plant: () => replaceMethod(Router, Router.prototype['reroute'], () => undefined),
  },
  {
    name: 'retries a call whose link broke after it was sent',
    promise: /a message was handled twice/,
    history: interrupted,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<{ send(message: Message): void }, [string, Message, boolean], void>(
        Router,
        Router.prototype['forward'],
        (router, forward, to, message, hasWaited) => {
          const { hops, deadline, timeoutMs } = message;
          const replied: ReplyTarget['replied'] = (_, error, answer, goodUntil) => {
            if (error instanceof NodeUnavailableError) router.send(message);
            else message.reply(error, answer, goodUntil);
          };
          forward(to, message.copy({ hops, deadline, timeoutMs, replyTo: { replied } }), hasWaited);
        },
      ),
  },
  {
    name: 'fails a call as not handled when the link breaks after it was sent',
    promise: /^a message that failed as not handled was handled/,
    history: interrupted,
    withinSeeds: 10,
    plant: () =>
      replaceMethod<RemoteMessages, [string], void>(
        RemoteMessages,
        RemoteMessages.prototype['nodeUnlinked'],
        ({ sent }, _, node) =>
          sent.nodeUnlinked(node, (message) => message.reply(new NotHandledError(node, 'the link was lost'))),
      ),
  },
  {
    name: 'waits for the reply to a remote call without a deadline',
    promise: /^P7/,
    history: rough,
    firstSeed: 5,
    withinSeeds: 4,
    plant: () => replaceMethod(RemoteMessages, RemoteMessages.prototype['messageDue'], () => undefined),
  },
  {
    name: 'parks a message for as long as its worker is unreachable',
    promise: /^P7/,
    history: rough,
    firstSeed: 5,
    withinSeeds: 12,
    plant: () => replaceMethod(ParkedMessages, ParkedMessages.prototype['expire'], () => undefined),
  },
  {
    name: 'waits for a handler without a deadline',
    promise: /^P7/,
    history: gentle,
    withinSeeds: 25,
    plant: () =>
      replaceMethod<LocalMessages, [Message], void>(
        LocalMessages,
        LocalMessages.prototype['deliver'],
        (_, deliver, message) => deliver(withoutDeadline(message)),
      ),
  },
  {
    name: 'handles a message whose caller has timed out',
    promise: /^P7: .* after its caller had given it up/,
    history: crowded,
    firstSeed: 2,
    withinSeeds: 25,
    plant: () =>
      replaceMethod<Activation, [Message], void>(
        Activation,
        Activation.prototype['deliver'],
        (_, deliver, message) => deliver(withoutDeadline(message)),
      ),
  },
  {
    name: 'sends parked messages in reverse order',
    promise: /^order/,
    history: crossing,
    withinSeeds: 5,
    plant: () =>
      replaceMethod<
        { readonly byName: Map<string, Set<unknown>> },
        [readonly string[]],
        IterableIterator<void>
      >(ParkedMessages, ParkedMessages.prototype['retryNames'], ({ byName }, tries, names) => {
        for (const name of names) byName.set(name, new Set([...(byName.get(name) ?? [])].toReversed()));
        return tries(names);
      }),
  },
  {
    name: 'sends new messages to a moved worker before older messages have arrived',
    promise: /^order/,
    history: travelling,
    withinSeeds: 3,
    plant: () => replaceMethod(MessageOrder, MessageOrder.prototype['workerMoved'], () => undefined),
  },
  {
    name: "queues messages forwarded from a worker's old host behind newer messages",
    promise: /^order/,
    history: travelling,
    firstSeed: 10,
    withinSeeds: 20,
    plant: () =>
      replaceMethod<MessageOrder, [string, string | undefined], boolean | undefined>(
        MessageOrder,
        MessageOrder.prototype['mustWait'],
        (_, holds, name) => holds(name, undefined),
      ),
  },
  {
    name: 'throws from cast() when a worker is not found',
    promise: /^losses: .* threw/,
    history: unanswered,
    withinSeeds: 1,
    plant: () =>
      replaceMethod<{ readonly parts: RouterParts }, [string, string, unknown], void>(
        Router,
        Router.prototype['cast'],
        ({ parts }, cast, name, pattern, data) => {
          if (!parts.index.get(name)) throw new WorkerNotFoundError(name);
          cast(name, pattern, data);
        },
      ),
  },
  {
    name: "doesn't report queued casts as dropped when their worker is unregistered",
    promise: /^losses: .* told as dropped 0 times/,
    history: unanswered,
    withinSeeds: 3,
    plant: () =>
      replaceMethod<Mailbox, [], Message[]>(Mailbox, Mailbox.prototype['close'], (_, close) =>
        close().filter(({ kind }) => kind === 'call'),
      ),
  },
  {
    name: 'has no mailbox limit',
    promise: /^bounds: \d+ messages wait/,
    history: flooded,
    withinSeeds: 1,
    plant: () =>
      replaceGetter(
        Activation,
        (self) => self['limit'],
        () => Infinity,
      ),
  },
  {
    name: 'never decrements its count of parked messages',
    promise: /^bounds: at rest .* parkedMessages/,
    history: flooded,
    withinSeeds: 5,
    plant: () => replaceMethod(ParkedMessages, ParkedMessages.prototype['uncount'], () => undefined),
  },
];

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
