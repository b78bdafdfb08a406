import { Buffer } from 'node:buffer';

/**
 * The kinds of control units. After the preamble, a connection's byte stream is a sequence of *units*, each
 * laid out as `u32 remaining length (little-endian) · u8 kind · body`. The kind is either a `FrameKind` or
 * one of these values.
 */
export const UnitKind = {
  /** The dialer's hello. Handshake messages are JSON, so that nodes of different versions can read them. */
  Hello: 200,
  /** The acceptor's hello, accepting the link. */
  Welcome: 201,
  /** The acceptor's hello, saying that it has the smaller ID and will dial back. */
  Nudge: 202,
  /** The acceptor's hello, saying that the node dialed itself. */
  Self: 203,
  /** A refusal from either side, after which the connection closes. */
  Refuse: 204,
  /** The dialer's confirmation, which opens the link. */
  Confirm: 205,
  /** The first fragment of a large frame: `u32 transfer · u8 frame kind · u32 total length · data`. */
  FirstFragment: 206,
  /** A subsequent fragment of a large frame: `u32 transfer · data`. */
  NextFragment: 207,
  /**
   * A flow control credit: `u32 count`. It acknowledges that many fragments, which allows as many more to be
   * sent.
   */
  Credit: 208,
  /** The sender's reason for closing the link, as UTF-8 text. */
  Bye: 209,
  /** A 32-byte random nonce. If the cluster has a secret, each side sends this first. */
  Challenge: 210,
  /** The reason that authentication failed, as unauthenticated UTF-8 text. The connection then closes. */
  Stranger: 211,
  /**
   * The 32-byte response to a challenge. Only short messages are accepted before it, and all handshake
   * messages after it are authenticated.
   */
  Proof: 212,
  /**
   * A 16-byte tag followed by the encrypted units that it authenticates. On a
   * link with a secret and without TLS 1.3, every other unit is wrapped in a batch.
   */
  Batch: 213,
} as const;

/** True if a unit of this kind is a complete frame. Frame kinds are numbered below all control units. */
export function isFrame(kind: number): boolean {
  return kind < UnitKind.Hello;
}

/**
 * The magic bytes that each side sends first, chosen not to match any text protocol. The last byte is the
 * framing version.
 */
export const PREAMBLE = Buffer.from([0x93, 0x53, 0x57, 0x41, 0x52, 0x4d, 0x0a, 0x01]);

/** The size of a unit header: four bytes for the length and one for the kind. */
export const UNIT_HEADER_BYTES = 5;

/** The maximum amount of data in one fragment. */
export const FRAGMENT_BYTES = 64 * 1024;

/**
 * The largest frame that is sent without fragmentation. It leaves room for a 64 KiB body plus the frame's
 * other fields.
 */
export const WHOLE_FRAME_BYTES = FRAGMENT_BYTES + 4096;

/** The maximum size of a unit on an open link. */
export const MAX_UNIT_BYTES = 1 + WHOLE_FRAME_BYTES;

/** Length of the AES-GCM tag that authenticates a batch. */
export const TAG_BYTES = 16;

/** The size of a batch's unit header plus its tag. */
export const BATCH_HEADER_BYTES = UNIT_HEADER_BYTES + TAG_BYTES;

/** The size at which a batch is closed. Its last unit can take it past this size. */
export const BATCH_BYTES = 32 * 1024;

/**
 * The maximum size of a batch: its kind, its tag, `BATCH_BYTES` of units, and one final unit with its length
 * prefix.
 */
export const MAX_BATCH_BYTES = 1 + TAG_BYTES + BATCH_BYTES + 4 + MAX_UNIT_BYTES;

/** The maximum size of the text in a `Stranger` unit. */
export const MAX_STRANGER_BYTES = 256;

/** The maximum unit size before the peer has authenticated. */
export const MAX_UNAUTHENTICATED_BYTES = 1 + MAX_STRANGER_BYTES;

/** The maximum size of a handshake unit, which fits the hello of a node with thousands of worker types. */
export const MAX_HANDSHAKE_BYTES = 1024 * 1024;

/**
 * The maximum number of unacknowledged fragments. A ping waits behind at most 2 MiB of them, or 17 ms at 1
 * Gbit/s. With a smaller window, multi-megabyte states would often stall waiting for credits.
 */
export const FRAGMENT_WINDOW = 32;

/**
 * The maximum number of fragmented replies in progress at once. For other frames, each lane sends one large
 * frame at a time.
 */
export const MAX_REPLY_TRANSFERS = 8;

/** The maximum total size of the fragmented replies in progress. A single reply may exceed it. */
export const REPLY_BUDGET_BYTES = 128 * 1024 * 1024;

/** The extra space in a frame for everything other than payloads. */
const FRAME_SLACK_BYTES = 16 * 1024 * 1024;

/**
 * The upper bound on the size of start arguments, regardless of configuration. They're part of the registry
 * row, so even the node with the smallest payload limit must accept them. Otherwise, that node would reject
 * the same frame forever.
 */
export const MAX_ARGS_BYTES = FRAME_SLACK_BYTES / 2;

/**
 * Returns the maximum frame size. It allows for two payloads plus overhead, because a frame can carry several
 * replies or states.
 */
export function maxFrameBytes(maxPayloadBytes: number): number {
  return 2 * maxPayloadBytes + FRAME_SLACK_BYTES;
}

/** Encodes a unit into a new buffer. This allocates, so only use it off the hot path. */
export function unitOf(kind: number, body: Uint8Array): Buffer {
  const unit = Buffer.allocUnsafe(UNIT_HEADER_BYTES + body.length);
  unit.writeUInt32LE(1 + body.length, 0);
  unit[4] = kind;
  unit.set(body, UNIT_HEADER_BYTES);
  return unit;
}
