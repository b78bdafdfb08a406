import type { RequestFrame } from './client-frames.js';
import type { Outbox } from './outbox.js';
import type { Session } from './session.js';

/** A request in progress, as the code that serves it sees it. Its methods do nothing once it has ended. */
export interface Exchange {
  readonly frame: RequestFrame;
  readonly session: Session;
  readonly outbox: Outbox;
  /** Sends an item, and returns its size. If the item can't be serialized, the request fails. */
  item(value: unknown): number;
  done(value?: unknown): void;
  fail(error: unknown): void;
}

/** What a client can do with a request in progress. */
export interface Controls {
  /**
   * Stops serving the request. A call has none, because it continues for the client to resend it.
   *
   * @param isLost true if the client may send the request again
   */
  cancel?(isLost: boolean): void;
  more?(): void;
  update?(payload: unknown): void;
}
