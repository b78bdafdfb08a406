import type { SwarmError } from '../../../common/errors/index.js';
import type { StreamEnd, StreamItem } from '../../../protocol/frame.js';

/** The maximum size of the items that wait in one buffer, for a save or for the reader. */
export const MAX_BUFFER_BYTES = 16 * 1024 * 1024;

/** The approximate memory that an item uses in addition to its body. */
const ITEM_OVERHEAD_BYTES = 64;

/** Returns how much an item counts toward `MAX_BUFFER_BYTES`. */
export function bytesOfItem([, , body]: StreamItem): number {
  return body.length + ITEM_OVERHEAD_BYTES;
}

export interface ChannelListener {
  /** Called if the channel closes other than through `end()`: the reader left, or the channel overflowed. */
  channelClosed(channel: Channel): void;
  /** Called when the reader has acknowledged items, so `room` may have grown. */
  channelDrained?(): void;
}

/** The sending end of an ordered, flow-controlled sequence of items from this node to one reader node. */
export interface Channel {
  /** The weight of the items that can be sent before the reader has to acknowledge any. May be negative. */
  readonly room: number;
  listener: ChannelListener | undefined;
  /** Queues an item. Does nothing after the channel has ended or closed. */
  send(item: StreamItem): void;
  /** Ends the channel after the queued items. Only the first call has any effect. */
  end(end: StreamEnd, error?: SwarmError): void;
}
