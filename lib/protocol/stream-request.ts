// The envelope header that turns a call into a request for a stream or a subscription. The host sends the items
// directly to the caller's node, in `StreamItems` frames. Its reply to the call is just its node ID.
import { Buffer } from 'node:buffer';
import { type Envelope, Header } from './envelope.js';

export interface StreamRequest {
  /** The channel's ID, chosen by the caller's node. */
  readonly channel: number;
  /** `items`: run the handler as a stream. `live` and `feed`: subscribe, and use the handler for a snapshot. */
  readonly mode: 'items' | 'live' | 'feed';
  /** The number that identifies the requested snapshot on the channel. Zero for a stream. */
  readonly snapshot: number;
  /** The name of the feed's property, or the result of `feedOfOutput`. Empty in the other modes. */
  readonly feed: string;
  /** False for a feed without a snapshot handler. The call's pattern is then ignored. */
  readonly hasHandler: boolean;
}

const MODES = ['items', 'live', 'feed'] as const;
/** The size of the fields before the feed's name: mode (1 byte), `hasHandler` (1), channel (6), and snapshot (6). */
const FIXED_BYTES = 14;

/** A feed's own name can't contain a control character. */
const OUTPUT_PREFIX = '\0';

/** Returns the name of the feed that carries an output's batches. Releases without outputs reject it as unknown. */
export function feedOfOutput(property: string): string {
  return OUTPUT_PREFIX + property;
}

/** Returns the property of the output that a feed carries, or `undefined` for any other feed. */
export function outputOfFeed(feed: string | undefined): string | undefined {
  return feed?.startsWith(OUTPUT_PREFIX) ? feed.slice(OUTPUT_PREFIX.length) : undefined;
}

export function encodeStreamRequest({
  channel,
  mode,
  snapshot,
  feed,
  hasHandler,
}: StreamRequest): Uint8Array {
  const bytes = Buffer.alloc(FIXED_BYTES + Buffer.byteLength(feed));
  bytes.set([MODES.indexOf(mode), hasHandler ? 1 : 0]);
  bytes.writeUIntLE(channel, 2, 6);
  bytes.writeUIntLE(snapshot, 8, 6);
  bytes.write(feed, FIXED_BYTES);
  return bytes;
}

/** Returns the envelope's stream request, or `undefined` if it has no valid one. */
export function streamRequestOf(envelope: Envelope | undefined): StreamRequest | undefined {
  const header = envelope?.headers.get(Header.stream);
  const mode = header && header.length >= FIXED_BYTES ? MODES[header[0]!] : undefined;
  if (!header || !mode) return undefined;
  const bytes = Buffer.from(header.buffer, header.byteOffset, header.length);
  return {
    channel: bytes.readUIntLE(2, 6),
    mode,
    snapshot: bytes.readUIntLE(8, 6),
    feed: bytes.toString('utf8', FIXED_BYTES),
    hasHandler: bytes[1] === 1,
  };
}
