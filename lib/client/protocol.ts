// What the client and the gateway agree on. docs/internals/client-protocol.md describes the frames. Open tabs outlive deploys, so
// none of this may change within a released protocol version.

/** The gateway's hello names this version. A client with another one fails with an error that says to reload the page. */
export const CLIENT_PROTOCOL = 2;

/** The pieces of a live result's text: new text, or a range of the previous text, in UTF-16 code units. */
export type Patch = Array<string | [start: number, length: number]>;

/** What a client can ask of a worker. */
export const REQUEST_KINDS = ['call', 'cast', 'live', 'feed', 'stream', 'members', 'enter'] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/** What the gateway says about a session. */
export type SessionNotice =
  | 'restarted'
  | 'incarnation'
  | 'opened'
  | 'expiring'
  | 'expired'
  | 'changed'
  | 'error';
/** What the gateway says about a request. */
export type RequestNotice = 'item' | 'patch' | 'done' | 'error';
export type NoticeKind = 'hello' | 'time' | SessionNotice | RequestNotice;

/** The value of the gateway's first notice. */
export interface Hello {
  readonly protocol: number;
  readonly frameBytes: number;
}

/** The value of an `error` notice. */
export interface Failure {
  readonly status: number;
  readonly message: string;
  readonly code?: string | undefined;
  readonly body?: unknown;
}

/** The longest time for which a call is resent. Workers remember its key for twice as long. */
export const MAX_CALL_MS = 60_000;

/** A stream starts with a credit of twice this many items, and each `more` frame adds this many. */
export const STREAM_CREDIT = 16;

export const CloseCode = {
  /** The client was closed. Its members leave immediately. */
  done: 1000,
  /** The client sent a malformed frame, or has no valid ticket. */
  refused: 1008,
  /** The gateway threw an unexpected error. */
  failed: 1011,
  /** The gateway is shutting down, or its clock is wrong. */
  restarting: 1012,
  /** The client has too many unread bytes. */
  tooSlow: 1013,
  /** The client has given up on this connection, and will open another. */
  reconnecting: 4000,
} as const;

export const OUTCOME_UNKNOWN: Failure = {
  status: 503,
  code: 'ERR_SWARM_OUTCOME_UNKNOWN',
  message: 'the request was interrupted, and may or may not have been handled',
};

export const NOT_SENT: Failure = {
  status: 503,
  code: 'ERR_SWARM_NOT_SENT',
  message: "the request wasn't sent, because it timed out or its session ended",
};

export const USER_CHANGED: Failure = {
  status: 409,
  code: 'ERR_SWARM_USER_CHANGED',
  message: 'the seat has ended, because the new ticket is for another user or worker',
};

export function tooLarge(maxBytes: number): Failure {
  return {
    status: 413,
    code: 'ERR_SWARM_PAYLOAD_TOO_LARGE',
    message: `the request exceeds ${maxBytes} bytes`,
  };
}
