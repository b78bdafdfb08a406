import type { Observable } from 'rxjs';
import type { IsUnknown } from '../../kernel/workers/api/handler-types.js';
import type { Received } from '../../kernel/workers/api/received.js';

export type { HandlerOf, IsAny, IsUnknown, MessageArgs } from '../../kernel/workers/api/handler-types.js';

/** Options for a single call, registration, or lookup. */
export interface CallOptions {
  /**
   * The timeout in milliseconds. Defaults to the module's `callTimeoutMs`, or to `registerTimeoutMs` for a
   * registration.
   */
  readonly timeoutMs?: number | undefined;
}

/** Options for `WorkerRef.call` and `SwarmRegistry.call`. */
export interface MessageOptions extends CallOptions {
  /**
   * Cancels the call, which then rejects with `signal.reason`. A queued message is dropped, and a running handler
   * sees `ctx.signal` abort. The message may have been handled anyway.
   */
  readonly signal?: AbortSignal | undefined;
  /**
   * Makes the worker apply all calls with this key once, and give each of them the same reply. The call is retried if
   * a crash interrupts it. A repeat with another handler or payload fails with `IdempotencyError`.
   *
   * Keys follow the rules for names. They're scoped to the worker, not the caller, so prefix a client's key with the
   * user's ID. The worker's `idempotency` option sets how long they're remembered.
   */
  readonly idempotencyKey?: string | undefined;
}

type Unwrap<T> = T extends Observable<infer U> ? U : T;

/**
 * The reply type of handler `K` of worker class `W`, with promises and Observables unwrapped. It's the type that arrives, so an
 * instance has no methods, or is the string or number that its `toJSON()` returns.
 */
export type Answer<W, K> =
  IsUnknown<W> extends true
    ? unknown
    : K extends keyof W
      ? W[K] extends (...args: never[]) => infer R
        ? Received<Unwrap<Awaited<R>>>
        : never
      : never;

/** The type of a worker's start arguments, taken from the second parameter of its `onWorkerCreate` or `onWorkerStart`. */
export type StartArgs<W> =
  HookArgs<W, 'onWorkerCreate'> extends []
    ? HookArgs<W, 'onWorkerStart'> extends []
      ? undefined
      : HookArgs<W, 'onWorkerStart'>[0]
    : HookArgs<W, 'onWorkerStart'> extends []
      ? HookArgs<W, 'onWorkerCreate'>[0]
      : HookArgs<W, 'onWorkerCreate'>[0] & HookArgs<W, 'onWorkerStart'>[0];

type HookArgs<W, K extends string> = W extends Record<K, (ctx: never, ...rest: infer R) => unknown> ? R : [];

/**
 * The trailing parameters of `register`: the start arguments, which are optional if the worker doesn't
 * require any, and the call options.
 */
export type RegisterArgs<W> =
  IsUnknown<W> extends true
    ? [args?: unknown, options?: CallOptions]
    : undefined extends StartArgs<W>
      ? [args?: StartArgs<W>, options?: CallOptions]
      : [StartArgs<W>] extends [void]
        ? [args?: undefined, options?: CallOptions]
        : IsUnknown<StartArgs<W>> extends true
          ? [args?: unknown, options?: CallOptions]
          : [args: StartArgs<W>, options?: CallOptions];
