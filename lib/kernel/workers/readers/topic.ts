// The host's side of a subscription (guarantee P11). A topic numbers its items with increasing positions, and sends
// each item once to every subscribed node. A snapshot carries the position that it's current at, so a subscriber
// knows which items to skip.
//
// A topic has only one way to recover from a gap: it ends its channels. The subscribed nodes then open new ones and
// request new snapshots.
import { MailboxFullError, type SwarmError } from '../../../common/errors/index.js';
import type { StreamEnd, StreamItem } from '../../../protocol/frame.js';
import type { Outgoing } from '../revisions/outgoing.interface.js';
import type { MessageContext } from '../handlers/message-context.js';
import { type Channel, type ChannelListener, MAX_BUFFER_BYTES } from '../handlers/channel.interface.js';
import { HeldItems, type HeldItemsOwner } from './held-items.js';
import type { ReadParts } from './read-only-run.js';

/**
 * Serializes a snapshot handler's result, and returns it with its position.
 *
 * @throws SwarmError if the result can't be used as a snapshot
 */
export type SnapshotEncoder = (value: unknown) => readonly [position: number, body: Uint8Array];

export abstract class Topic implements ChannelListener, HeldItemsOwner {
  /** The position of the latest item. */
  protected position = 0;
  protected readonly held = new HeldItems(this);
  protected isClosed = false;
  private readonly channels = new Set<Channel>();

  /** @param closed called when the last channel has closed. The topic can't be used after that. */
  constructor(
    protected readonly parts: ReadParts,
    private readonly closed: () => void,
  ) {}

  /** Called before a snapshot handler runs. `context` is `undefined` if the subscriber didn't name a handler. */
  abstract beginSnapshot(context: MessageContext | undefined): SnapshotEncoder;

  /** Called when a handler has finished or has called `save()`. */
  abstract stateSettled(): void;

  /** Calls `task` once the items of all finished handlers have been sent, unless the topic ends first. */
  whenCurrent(task: () => void): void {
    this.held.afterCommitted(task);
  }

  add(channel: Channel): void {
    channel.listener = this;
    this.channels.add(channel);
  }

  channelClosed(channel: Channel): void {
    this.channels.delete(channel);
    if (this.channels.size === 0) this.close();
  }

  /** Ends all channels, and drops the items that are still held. */
  end(end: StreamEnd, error?: SwarmError): void {
    for (const channel of this.channels) channel.end(end, error);
    this.channels.clear();
    this.close();
  }

  release(outgoing: Outgoing): void {
    this.parts.barrier.afterSave(outgoing);
  }

  released(item: StreamItem): void {
    for (const channel of this.channels) channel.send(item);
  }

  dropped(): void {
    this.end('interrupted');
  }

  /** Fails the subscriptions after the items that precede the error. */
  protected fail(error: SwarmError): void {
    this.held.whenEmpty(() => this.end('failed', error));
  }

  protected hold(position: number, body: Uint8Array): void {
    if (this.held.add([0, position, body])) return;
    const { name } = this.parts.owner;
    const reason = `a feed of "${name}" has more than ${MAX_BUFFER_BYTES} bytes waiting for a save`;
    this.end('interrupted', new MailboxFullError(name, MAX_BUFFER_BYTES, reason));
  }

  private close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.closed();
  }
}
