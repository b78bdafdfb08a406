// The host's side of `ref.stream()`. The request is acknowledged right away, and the handler runs with a message
// of its own that has no deadline. The reply to that message ends the stream, so completion and errors wait for
// the save like any other reply.
import { MailboxFullError, NodeUnavailableError, type SwarmError } from '../../../common/errors/index.js';
import type { StreamItem } from '../../../protocol/frame.js';
import { Cancellation, type Body, Message, type ReplyTarget } from '../mailbox/message.js';
import type { Outgoing } from '../revisions/outgoing.interface.js';
import { type Channel, type ChannelListener, MAX_BUFFER_BYTES } from '../handlers/channel.interface.js';
import { HeldItems, type HeldItemsOwner } from './held-items.js';
import { encodeItem } from './item-codec.js';
import type { ReleaseBarrier } from './release-barrier.js';
import type { HandlerStream, StreamScope } from '../mailbox/handler-stream.interface.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { type Audience, audienceOf } from '../../../protocol/audience.js';

/**
 * What a handler returns after it has pushed its own items. Any other return value becomes the stream's last
 * item.
 */
export const END_OF_ITEMS = Symbol('end of items');

/** The maximum number of items that a generator produces while earlier ones wait for a save or a lease. */
const MAX_HELD_ITEMS = 16;

export class OutgoingStream implements HandlerStream, ReplyTarget, ChannelListener, HeldItemsOwner {
  /** The message that the handler runs with. */
  readonly message: Message;
  /** The handler's scope, once it has started. */
  scope: StreamScope | undefined;
  private readonly cancellation: Cancellation;
  private readonly audience: Audience | undefined;
  private readonly held = new HeldItems(this);
  /** Why the stream was cut short. It takes precedence over the handler's outcome. */
  private failure: SwarmError | undefined;
  private resume: (() => void) | undefined;
  /** The functions that end the streams and subscriptions that the handler is iterating over. */
  private readonly sources = new Set<() => void>();
  hasEndedSource = false;

  /** @param ended called when the handler's reply has ended the stream */
  constructor(
    private readonly owner: OwningActivation,
    private readonly barrier: ReleaseBarrier,
    private readonly channel: Channel,
    request: Message,
    private readonly ended: (stream: OutgoingStream) => void,
  ) {
    this.message = Message.call(request, { hops: 0, deadline: Infinity, timeoutMs: Infinity, replyTo: this });
    this.message.stream = this;
    this.message.since = request.since;
    this.cancellation = new Cancellation(this.message);
    this.audience = audienceOf(request.envelope);
    channel.listener = this;
  }

  handlerStarts(scope: StreamScope): void {
    this.scope = scope;
    scope.stream = this;
  }

  get isCanceled(): boolean {
    return this.cancellation.isCanceled;
  }

  addSource(end: () => void): () => void {
    this.sources.add(end);
    if (this.isCanceled) this.endSources();
    return () => void this.sources.delete(end);
  }

  endSources(): void {
    this.hasEndedSource ||= this.sources.size > 0;
    for (const end of this.sources) end();
    this.sources.clear();
  }

  push(value: unknown): void {
    if (!this.cancellation.isCanceled) this.hold({ value });
  }

  whenReady(): Promise<void> | undefined {
    return this.isReady ? undefined : new Promise((resolve) => this.onReady(resolve));
  }

  onCancel(stop: () => void): () => void {
    return this.cancellation.listen(stop);
  }

  /** Aborts the handler's signal. The stream fails with `error` once the handler has returned. */
  interrupt(error: SwarmError): void {
    this.failure ??= error;
    this.channelClosed();
  }

  /** Fails the stream without waiting for the handler, whose outcome no longer matters. */
  abandon(error: SwarmError): void {
    this.interrupt(error);
    this.channel.end('failed', this.failure);
  }

  replied(_message: Message, error: SwarmError | undefined, answer: Body | undefined): void {
    this.endSources();
    if (answer && !this.cancellation.isCanceled) this.hold(answer);
    this.held.whenEmpty(() => {
      const failure = this.failure ?? error;
      this.channel.end(failure ? 'failed' : 'completed', failure);
      this.ended(this);
    });
  }

  channelClosed(): void {
    this.owner.hosted.parts.context.runInAsyncScope(() => this.cancellation.cancel());
    this.endSources();
    this.channelDrained();
  }

  channelDrained(): void {
    const { resume } = this;
    if (!resume || !this.isReady) return;
    this.resume = undefined;
    resume();
  }

  release(outgoing: Outgoing): void {
    // An ending doesn't wait for read-only handlers.
    this.barrier.afterSave(outgoing, () => this.scope?.isRunning === true && !this.scope.actor.isReadOnly);
  }

  released(item: StreamItem): void {
    this.channel.send(item);
    // Deferred, because the item is still counted as held.
    if (this.resume) this.owner.hosted.parts.runtime.soon(() => this.channelDrained());
  }

  dropped(): void {
    const { name, hosted, endReason } = this.owner;
    const reason = `"${name}" stopped on this node (${endReason}) before its stream's items could be sent`;
    this.interrupt(new NodeUnavailableError(hosted.parts.services.node, reason));
  }

  private get isReady(): boolean {
    return (
      this.cancellation.isCanceled || (this.channel.room > this.held.bytes && this.held.size < MAX_HELD_ITEMS)
    );
  }

  /** An interceptor can run the handler more than once, so several producers may be waiting. */
  private onReady(resolve: () => void): void {
    const earlier = this.resume;
    this.resume = () => {
      earlier?.();
      resolve();
    };
  }

  private hold(body: Body): void {
    const { name, hosted } = this.owner;
    try {
      const bytes =
        'bytes' in body ? body.bytes : encodeItem(hosted.parts, body.value, 'item', this.audience);
      if (this.held.add([0, 0, bytes])) return this.held.commit();
      const reason = `the stream from "${name}" has more than ${MAX_BUFFER_BYTES} bytes waiting for a save`;
      return this.interrupt(new MailboxFullError(name, MAX_BUFFER_BYTES, reason));
    } catch (error) {
      return this.interrupt(error as SwarmError);
    }
  }
}
