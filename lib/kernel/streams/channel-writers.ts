// The sending ends of this node's channels. A channel queues its items, sends them in batches as far as the
// reader's window allows, and outlives its activation until the queue is empty.
import { MailboxFullError, type SwarmError } from '../../common/errors/index.js';
import { runSliced } from '../../common/runtime/slices.js';
import {
  FrameKind,
  type StreamCreditFrame,
  type StreamEnd,
  type StreamItem,
  type StreamItemsFrame,
} from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import { payloadSizeError } from '../../protocol/payload-limit.js';
import { weightOf, WINDOW_WEIGHT } from '../../protocol/stream-window.js';
import { toWireError } from '../messaging/wire-error.js';
import { NotHandledError } from '../workers/api/not-handled.error.js';
import {
  bytesOfItem,
  type Channel,
  type ChannelListener,
  MAX_BUFFER_BYTES,
} from '../workers/handlers/channel.interface.js';
import { MAX_PER_NODE, type StreamParts } from './stream-parts.js';

/** The maximum size of the items that are queued in all of a node's channels. */
const MAX_NODE_BYTES = 256 * 1024 * 1024;
/** The maximum size of a frame that has several items. Larger frames would be fragmented. */
const BATCH_BYTES = 60 * 1024;
/** The delay before sending again on a link that was full. */
const FULL_LINK_RETRY_MS = 20;

export class ChannelWriters {
  /** The size of the items that are queued in all channels. */
  queuedBytes = 0;
  private count = 0;
  private readonly byReader = new Map<NodeId, Map<number, ChannelWriter>>();
  /** The channels to flush at the end of the tick. */
  private readonly due = new Set<ChannelWriter>();
  private isFlushDue = false;

  constructor(readonly parts: StreamParts) {}

  get size(): number {
    return this.count;
  }

  /**
   * Returns the reader's channel with this ID, and opens it if necessary.
   *
   * @throws NodeUnavailableError or MailboxFullError if it can't be opened
   */
  open(reader: NodeId, id: number, name: string): Channel {
    const { self, isLinked, registrationOf } = this.parts;
    const channels = this.byReader.get(reader) ?? new Map<number, ChannelWriter>();
    const known = channels.get(id);
    if (known?.isOpen) return known;
    if (known) throw new NotHandledError(self, `the subscription to "${name}" is being interrupted`);
    if (!isLinked(reader))
      throw new NotHandledError(self, `"${name}" can't stream to ${reader}, which isn't linked`);
    if (this.count >= MAX_PER_NODE)
      throw new MailboxFullError(
        name,
        MAX_PER_NODE,
        `${self} already serves ${MAX_PER_NODE} streams and subscriptions`,
      );
    const channel = new ChannelWriter(this, reader, id, name, registrationOf(name));
    this.byReader.set(reader, channels.set(id, channel));
    this.count++;
    this.flushSoon(channel);
    return channel;
  }

  onCredit(from: NodeId, { channel: id, weight, isClosed }: StreamCreditFrame): void {
    const channel = this.byReader.get(from)?.get(id);
    if (isClosed) channel?.close();
    else channel?.acknowledge(weight);
  }

  nodeUnlinked(node: NodeId): void {
    for (const channel of [...(this.byReader.get(node)?.values() ?? [])]) channel.close();
  }

  flushSoon(channel: ChannelWriter): void {
    this.due.add(channel);
    if (this.isFlushDue) return;
    this.isFlushDue = true;
    this.parts.runtime.deferLast(this.flushDue);
  }

  remove({ reader, id }: ChannelWriter): void {
    const channels = this.byReader.get(reader);
    if (!channels?.delete(id)) return;
    if (channels.size === 0) this.byReader.delete(reader);
    this.count--;
  }

  private readonly flushDue = (): void => {
    const flush = (channel: ChannelWriter): void => {
      this.due.delete(channel);
      channel.flush();
    };
    runSliced(this.parts.runtime, this.due, flush, () => (this.isFlushDue = false));
  };
}

class ChannelWriter implements Channel {
  listener: ChannelListener | undefined;
  private queue: StreamItem[] = [];
  /** The index of the first unsent item in `queue`. */
  private head = 0;
  private queuedBytes = 0;
  private queuedWeight = 0;
  private unacknowledgedWeight = 0;
  private ending: Pick<StreamItemsFrame, 'end' | 'error'> | undefined;
  private isClosed = false;
  private isWaitingForLink = false;

  /** @param registration the worker's registration until the first frame has announced it, and `null` after that */
  constructor(
    private readonly writers: ChannelWriters,
    readonly reader: NodeId,
    readonly id: number,
    private readonly name: string,
    private registration: string | null,
  ) {}

  get isOpen(): boolean {
    return !this.ending && !this.isClosed;
  }

  get room(): number {
    return WINDOW_WEIGHT - this.unacknowledgedWeight - this.queuedWeight;
  }

  send(item: StreamItem): void {
    if (!this.isOpen) return;
    const { writers, reader, name } = this;
    const [, , body] = item;
    const tooLarge = payloadSizeError(reader, writers.parts.maxPayloadBytesFor(reader), 'item', body.length);
    if (tooLarge) return this.cutShort('failed', tooLarge);
    // When the node is out of memory, a channel whose reader keeps up isn't the one to blame.
    const limit = writers.queuedBytes >= MAX_NODE_BYTES && this.room <= 0 ? 0 : MAX_BUFFER_BYTES;
    if (this.queuedBytes >= limit) {
      const reason = `the reader on ${reader} is too slow for "${name}": ${this.queuedBytes} bytes are waiting`;
      this.dropQueue();
      return this.cutShort('interrupted', new MailboxFullError(name, MAX_BUFFER_BYTES, reason));
    }
    this.queue.push(item);
    this.countQueued(item, 1);
    writers.flushSoon(this);
  }

  end(end: StreamEnd, error?: SwarmError): void {
    if (!this.isOpen) return;
    this.ending = { end, error: error ? toWireError(error) : null };
    this.writers.flushSoon(this);
  }

  acknowledge(weight: number): void {
    this.unacknowledgedWeight = Math.max(0, this.unacknowledgedWeight - weight);
    this.writers.flushSoon(this);
    this.listener?.channelDrained?.();
  }

  /** Closes the channel without telling the reader, which has closed it or is unreachable. */
  close(): void {
    if (this.isClosed) return;
    const { isOpen } = this;
    this.isClosed = true;
    this.dropQueue();
    this.writers.remove(this);
    if (isOpen) this.listener?.channelClosed(this);
  }

  flush(): void {
    const { parts } = this.writers;
    while (!this.isClosed && !this.isWaitingForLink) {
      const items = this.nextBatch();
      const { registration } = this;
      const { end = null, error = null } =
        (this.head + items.length === this.queue.length && this.ending) || {};
      if (items.length === 0 && end === null && registration === null) return;
      const frame = { kind: FrameKind.StreamItems, channel: this.id, registration, items, end, error };
      const sent = parts.send(this.reader, frame);
      if (sent === 'full') return this.waitForLink();
      if (sent === 'unlinked' || end !== null) return this.close();
      this.registration = null;
      this.markSent(items);
    }
  }

  private nextBatch(): StreamItem[] {
    const { queue, head } = this;
    let end = head;
    for (
      let bytes = 0, weight = this.unacknowledgedWeight;
      end < queue.length && weight < WINDOW_WEIGHT;
      end++
    ) {
      const item = queue[end]!;
      bytes += bytesOfItem(item);
      weight += weightOf(item[2]);
      if (bytes > BATCH_BYTES && end > head) break;
    }
    return queue.slice(head, end);
  }

  private markSent(items: readonly StreamItem[]): void {
    for (const item of items) {
      this.countQueued(item, -1);
      this.unacknowledgedWeight += weightOf(item[2]);
    }
    this.head += items.length;
    if (this.head * 2 < this.queue.length) return;
    this.queue = this.queue.slice(this.head);
    this.head = 0;
  }

  private countQueued(item: StreamItem, sign: 1 | -1): void {
    const bytes = sign * bytesOfItem(item);
    this.queuedBytes += bytes;
    this.writers.queuedBytes += bytes;
    this.queuedWeight += sign * weightOf(item[2]);
  }

  private dropQueue(): void {
    this.writers.queuedBytes -= this.queuedBytes;
    this.queue = [];
    this.head = this.queuedBytes = this.queuedWeight = 0;
  }

  private cutShort(end: StreamEnd, error: SwarmError): void {
    this.end(end, error);
    this.listener?.channelClosed(this);
  }

  private waitForLink(): void {
    this.isWaitingForLink = true;
    this.writers.parts.runtime.after(FULL_LINK_RETRY_MS, () => {
      this.isWaitingForLink = false;
      this.flush();
    });
  }
}
