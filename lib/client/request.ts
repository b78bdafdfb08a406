import type { SwarmClientError } from './client.error.js';
import type { RequestKind } from './protocol.js';
import type { Ticket } from './ticket.interface.js';

/** What to ask of a worker, and where its replies go. */
export interface RequestSpec {
  readonly kind: RequestKind;
  readonly name: string;
  /** The encoded payload, so that a later change to the caller's object can't make a resend differ. */
  data: string;
  /** Set for calls and casts. */
  readonly timeoutMs?: number;
  item?(value: unknown): void;
  end?(error: SwarmClientError | undefined, value?: unknown): void;
}

/** A request that hasn't ended. */
export interface Request extends RequestSpec {
  readonly id: number;
  /** The wall-clock time of the timeout, or 0. Unlike a timer, the wall clock advances while a laptop sleeps. */
  readonly deadline: number;
  /** True if the request has to be sent, or sent again. */
  isDue: boolean;
  wasSent?: boolean;
  /** Those of the session's ticket when the request was made, or of its first ticket. */
  digests: Ticket['digests'];
  /** The worker's incarnation when the request was first sent. */
  incarnation?: string;
  hasItems?: boolean;
  /** A live query's last encoded result, which the next patch refers to. */
  text?: string;
  /** The timeout of a call or cast, or the retry of a subscription. */
  timer?: ReturnType<typeof setTimeout>;
}
