import type { SwarmCaller } from './swarm-caller.interface.js';
import type { WorkerContext } from './worker-context.js';

declare const brand: unique symbol;

/**
 * The context of the message being handled. Inject it into a handler with `@Ctx()`.
 *
 * Only the library creates instances. This is a class so that it can appear in the signatures of decorated
 * methods.
 *
 * @typeParam W the worker's class. With it, the patterns and data of reminders are type-checked.
 */
export abstract class SwarmContext<W = unknown> {
  declare private readonly [brand]: 'swarm';
  /** The context of the worker that is handling the message. */
  abstract readonly worker: WorkerContext<W>;
  /**
   * How the message was sent. A publish is a
   * `'cast'`. The handler of a live query, or of a feed's snapshot, runs as a `'subscription'`.
   */
  abstract readonly kind: 'call' | 'cast' | 'stream' | 'subscription' | 'reminder';
  /** The pattern that the sender used. */
  abstract readonly pattern: string;
  /** The ID of the node that sent the message. */
  abstract readonly from: string;
  /**
   * The user whose browser client sent the message, directly or through other workers' handlers. It's `undefined`
   * for a message from server code, and in subscriptions and reminders.
   */
  abstract readonly caller: SwarmCaller | undefined;
  /**
   * When the caller times out, in milliseconds since the Unix epoch. It's `undefined` for a cast, a publish, or a
   * stream.
   */
  abstract readonly deadline: number | undefined;
  /**
   * Aborted when the caller cancels or times out, or when this activation stops. In a stream or a reminder, it's
   * also aborted if the node needs the handler to return so that it can shut down. It's never aborted after the
   * handler has finished.
   *
   * If a handler has read the signal and is aborted, its changes are undone, except in a stream.
   */
  abstract readonly signal: AbortSignal;
  /**
   * A unique ID of the message. It's the same in every attempt of one call, outbox message, or occurrence of a
   * reminder, and in every call to this worker with the same `idempotencyKey`.
   *
   * It's a safe idempotency key only for a side effect that nothing compensates, such as `${ctx.messageId}:email`. After
   * a refund, a repeated withdrawal would get its recorded reply, and take nothing. To change two workers once, use a
   * task or an outbox.
   */
  abstract readonly messageId: string;
}
