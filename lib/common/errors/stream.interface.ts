// The stream types that don't depend on a worker's class. They're here because `HolderRef` needs them.
import type { Observable } from 'rxjs';

/**
 * The items of `ref.stream()`, `ref.live()`, `ref.feed()`, or `ref.follow()`, as both an Observable and an async iterable.
 *
 * It's cold: each `subscribe()` or `for await` sends its own request. Unsubscribing, or leaving the loop, cancels
 * that request.
 */
export interface SwarmStream<T> extends Observable<T> {
  [Symbol.asyncIterator](): AsyncIterableIterator<T>;
}

/** Options for `ref.live()`, `ref.feed()`, and `ref.follow()`. */
export interface SubscribeOptions {
  /** Cancels the request when aborted. The stream then fails with `signal.reason`. */
  readonly signal?: AbortSignal | undefined;
}

/** Options for `ref.stream()`. */
export interface StreamOptions extends SubscribeOptions {
  /**
   * The longest wait for the next item, or for the reader to take it. The stream then fails with
   * `CallTimeoutError`.
   *
   * @default 60000
   */
  readonly idleTimeoutMs?: number | undefined;
}

/**
 * An item of `ref.feed()`. A snapshot replaces everything that came before it.
 *
 * It's shaped like Nest's `MessageEvent`, so an `@Sse()` route can return a feed as it is if `data` is an object or
 * a string.
 */
export type FeedItem<E, S> =
  | { readonly type: 'snapshot'; readonly data: S }
  | { readonly type: 'event'; readonly data: E };
