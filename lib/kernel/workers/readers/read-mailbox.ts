// A second mailbox for read-only messages and requests to subscribe, so that they don't wait behind other handlers.
// They can safely run twice, so one that is interrupted by a move or a rollback simply runs again.
import { type SwarmError, UnknownPatternError } from '../../../common/errors/index.js';
import { Header } from '../../../protocol/envelope.js';
import { type MemberChanges, PRESENCE } from '../../../protocol/presence.js';
import { outputOfFeed, type StreamRequest, streamRequestOf } from '../../../protocol/stream-request.js';
import { copyOfReply, whyReplyWaits } from '../fields/ended-message.js';
import { Mailbox, type MailboxOwner } from '../mailbox/mailbox.js';
import type { Body, Message } from '../mailbox/message.js';
import type { Overload } from '../mailbox/overload.js';
import type { Channel } from '../handlers/channel.interface.js';
import { LiveTopic } from './live-topic.js';
import { END_OF_ITEMS } from './outgoing-stream.js';
import { ReadOnlyRun, type ReadParts } from './read-only-run.js';
import { resolveSubscription } from './subscription-request.js';
import type { Topics } from './topics.js';
import { audienceOf } from '../../../protocol/audience.js';
import { encodeItem } from './item-codec.js';

export interface ReadMailboxParts extends ReadParts {
  readonly topics: Topics;
  /** The number of times that the state has been rolled back. */
  readonly rollbacks: number;
  /** Returns the message to run the handler with, or `undefined` if the request was rejected. */
  openStream(request: Message, channelId: number): Message | undefined;
}

export class ReadMailbox implements MailboxOwner {
  readonly mailbox: Mailbox;
  /** The calls that have been dispatched and have no reply yet. Streams aren't included. */
  private readonly unanswered = new Set<Message>();

  constructor(private readonly parts: ReadMailboxParts) {
    this.mailbox = new Mailbox(this, parts.owner.hosted.parts);
  }

  get concurrency(): number {
    const { definition, parts } = this.parts.owner.hosted;
    return definition.mailboxLimit ?? parts.mailboxLimit;
  }

  get limit(): number {
    return this.parts.owner.limit;
  }

  get hasUnansweredCalls(): boolean {
    return this.unanswered.size > 0;
  }

  mayDispatch(now: number): boolean {
    return this.parts.owner.mayRead(now);
  }

  expired(message: Message): void {
    this.parts.owner.expired(message);
  }

  refuse(message: Message, overload: Overload): void {
    message.reply(this.parts.owner.reportOverload(overload));
  }

  mayHaveRecord(): boolean {
    return false;
  }

  becameIdle(): void {}

  handle(given: Message, now: number): Promise<void> | void {
    const { owner } = this.parts;
    if (owner.fields?.relays?.holds(given)) return undefined;
    const request = streamRequestOf(given.envelope);
    if (given.pattern === PRESENCE) return this.attend(given, request);
    if (request && request.mode !== 'items') return this.subscribe(given, request, now);
    // A stream can't run again after a rollback, so let any pending rollback happen first.
    if (request) owner.durable?.captureIfDue();
    const message = request ? this.parts.openStream(given, request.channel) : given;
    if (!message) return undefined;
    const { definition, parts } = owner.hosted;
    const reply = this.replier(message);
    const running = new ReadOnlyRun(this.parts, message).run(
      definition.handler(message.pattern)!,
      now,
      (error, value) => {
        if (message.kind !== 'call') return message.reply(undefined);
        if (error || value === END_OF_ITEMS) return reply(error);
        try {
          const audience = message.envelope && audienceOf(message.envelope);
          const body = audience
            ? { bytes: encodeItem(parts, value, 'answer', audience) }
            : copyOfReply(parts, value, message.from);
          return reply(undefined, () => body);
        } catch (failure) {
          return reply(failure as SwarmError);
        }
      },
    );
    // A stream can stay open for hours, so it doesn't take a slot. The node's limit on channels bounds their number.
    return request ? undefined : running;
  }

  /**
   * Called when the activation stops. Returns the messages to pass on to the next activation.
   *
   * @param endsRegistration true if there is no next activation, so running calls should finish here
   */
  end(endsRegistration: boolean): Message[] {
    const interrupted = endsRegistration ? [] : [...this.unanswered];
    if (!endsRegistration) this.unanswered.clear();
    return [...interrupted, ...this.mailbox.close()];
  }

  private subscribe(message: Message, request: StreamRequest, now: number): Promise<void> | void {
    const { owner, topics } = this.parts;
    const { services } = owner.hosted.parts;
    const output = outputOfFeed(request.feed);
    if (output !== undefined) return this.follow(message, request, output);
    let subscription: ReturnType<typeof resolveSubscription>;
    let channel: Channel;
    try {
      subscription = resolveSubscription(owner.hosted, message, request);
      channel = services.openChannel(message.from, request.channel, owner.name);
    } catch (error) {
      return message.reply(error as SwarmError);
    }
    const topic = subscription.topicIn(topics);
    topic.add(channel);
    const accepted = { value: services.node };
    if (message.envelope?.headers.has(Header.marker)) {
      topic.whenCurrent(() => channel.send([request.snapshot, 0, new Uint8Array(0)]));
      return message.reply(undefined, accepted);
    }
    const live = topic instanceof LiveTopic ? topic : undefined;
    const isConsistent = live ? topics.queries.beginRead() : () => true;
    if (!isConsistent) {
      live?.postponeSnapshot(channel, request.snapshot);
      return message.reply(undefined, accepted);
    }
    const reply = this.replier(message);
    const run = new ReadOnlyRun(this.parts, message);
    const encode = topic.beginSnapshot(run.messageContext);
    return run.run(subscription.handler, now, (error, value) => {
      if (!isConsistent()) {
        live?.postponeSnapshot(channel, request.snapshot);
        return reply(undefined, () => accepted);
      }
      try {
        if (error) return reply(error);
        const [position, body] = encode(value);
        return reply(undefined, () => {
          channel.send([request.snapshot, position, body]);
          return accepted;
        });
      } catch (failure) {
        return reply(failure as SwarmError);
      }
    });
  }

  private follow(message: Message, { channel, snapshot }: StreamRequest, output: string): void {
    const { owner, topics } = this.parts;
    const { services } = owner.hosted.parts;
    try {
      topics.follow(output, snapshot, () => services.openChannel(message.from, channel, owner.name));
    } catch (error) {
      return message.reply(error as SwarmError);
    }
    return message.reply(undefined, { value: services.node });
  }

  /** Handles a subscription to the members, or their changes. Neither exposes the state, so neither waits for a save. */
  private attend(message: Message, request: StreamRequest | undefined): void {
    const { owner, topics } = this.parts;
    const { definition, parts } = owner.hosted;
    const { body, from } = message;
    try {
      if (!topics.presence)
        throw new UnknownPatternError(
          definition.type,
          'presence',
          'decorate a Presence with @SwarmPresence()',
        );
      if (!request) {
        const changes = 'bytes' in body ? parts.codec.decode(body.bytes) : body.value;
        return message.reply(undefined, { value: topics.presence.apply(changes as MemberChanges) });
      }
      topics.presence.subscribe(
        parts.services.openChannel(from, request.channel, owner.name),
        request.snapshot,
      );
    } catch (error) {
      return message.reply(error as SwarmError);
    }
    return message.reply(undefined, { value: parts.services.node });
  }

  /** Returns a function that replies to a dispatched message once the state that it has read is safe to expose. */
  private replier(message: Message): (error: SwarmError | undefined, body?: () => Body | undefined) => void {
    const { owner, barrier, rollbacks } = this.parts;
    const isRepeatable = message.kind === 'call' && !message.stream;
    if (isRepeatable) this.unanswered.add(message);
    /** Returns false if the message has been passed on to the next activation. */
    const take = (): boolean => !isRepeatable || this.unanswered.delete(message);
    return (error, body) => {
      if (owner.durable) message.delayReason = whyReplyWaits(owner);
      barrier.afterSave({
        send: () => {
          if (!take()) return;
          if (!isRepeatable || rollbacks === this.parts.rollbacks) owner.reply(message, error, body?.());
          else if (!this.mailbox.push(message)) message.reply(owner.refusal());
        },
        fail() {
          if (take()) message.reply(owner.refusal());
        },
      });
    };
  }
}
