import type { CallerRefs } from './caller-refs.js';
import type { CallerShare } from './caller-share.js';
import type { RequestFrame } from './client-frames.js';
import type { SendQueue } from './send-queue.js';
import type { Session } from './session.js';

/** A request in progress, as the code that serves it sees it. Its methods do nothing once it has ended. */
export interface Exchange {
  readonly frame: RequestFrame;
  readonly session: Session;
  /** The session's refs when the request arrived. */
  readonly callerRefs: CallerRefs;
  readonly sendQueue: SendQueue;
  /** What the caller has in progress on the worker. Don't keep it. */
  readonly share: CallerShare;
  /** Sends an item, and returns its size. If the item can't be serialized, the request fails. */
  item(value: unknown): number;
  done(value?: unknown): void;
  fail(error: unknown): void;
  /** Calls `reply` once the client's subscriptions to the worker show the changes so far, or after a time limit. */
  afterUpdates(reply: () => void): void;
}

/** A subscription that a reply can wait for. */
export interface Updates {
  /** Calls `listener` once the changes of all calls that have ended have been sent, or the subscription has ended. */
  whenCurrent(listener: () => void): void;
  stopWaiting(listener: () => void): void;
}

/** What a client can do with a request in progress. */
export interface Controls {
  /**
   * Stops serving the request. A call has none, because it continues for the client to resend it.
   *
   * @param isLost true if the client may send the request again
   */
  cancel?(isLost: boolean): void;
  readonly updates?: Updates;
  more?(): void;
  update?(payload: unknown): void;
}
