import type { Envelope } from '../../protocol/envelope.js';

/** The worker to start if a name isn't registered. */
export interface NewWorker {
  readonly type: string;
  readonly args: unknown;
}

/** Describes how to start a message's worker if it isn't running. */
export interface WorkerStarter {
  /** If set, the worker must already exist and have this type, and the other members aren't used. */
  readonly existingType?: string | undefined;
  /** The worker to start whenever the name isn't registered. */
  readonly missing?: NewWorker | undefined;
  /**
   * Called if `missing` isn't set and the worker stopped before handling the message. Resolves to the worker
   * to start, if any.
   */
  successor?(): Promise<NewWorker | undefined>;
}

/** Returns the type that a message's worker must have, or `undefined` if any type will do. */
export function requiredTypeOf(starter: WorkerStarter | undefined): string | undefined {
  return starter?.missing?.type ?? starter?.existingType;
}

/** A call made by this node's application. */
export interface OutgoingCall {
  readonly pattern: string;
  readonly data: unknown;
  /** Defaults to the node's `callTimeoutMs`. */
  readonly timeoutMs: number | undefined;
  /** The workers waiting on this call, outermost first. Empty outside of workers. */
  readonly chain: readonly string[];
  readonly envelope?: Envelope | undefined;
  readonly starter?: WorkerStarter | undefined;
  /** Cancels the call, which then rejects with `signal.reason`. */
  readonly signal?: AbortSignal | undefined;
  /** The worker applies calls with the same key once. */
  readonly idempotencyKey?: string | undefined;
  /**
   * Set if the call repeats an idempotency key, which no other registration than the first call's can know. If it returns
   * false for the worker's registration, the call fails with `WorkerNotFoundError`.
   */
  readonly isFirstRegistration?: ((registration: string) => boolean) | undefined;
  /** The worker's type, if the caller knows it. Only used for monitoring. */
  readonly knownType?: string | undefined;
}

/** A one-way message from this node's application. */
export interface OutgoingCast extends Pick<OutgoingCall, 'pattern' | 'data' | 'envelope' | 'starter'> {
  /** If set, the message is dropped for this reason. */
  readonly refusal?: string | undefined;
}
