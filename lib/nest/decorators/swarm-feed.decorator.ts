import { fieldDecorator, FEED_METADATA } from './worker-metadata.js';

/** Options for `@SwarmFeed()`. */
export interface SwarmFeedOptions {
  /**
   * True to send events without waiting for the state to be saved. Use it for events that describe no state, such
   * as tokens, progress, and typing indicators.
   *
   * @default false
   */
  readonly immediate?: boolean | undefined;
}

/**
 * Marks a public RxJS Subject whose values go to the subscribers of `ref.feed(property)` on every node.
 *
 * `next()` copies the value. The event is sent once its handler has returned or called `save()`, and the state is
 * saved. Change the state and call `next()` with no `await` in between, so that a snapshot has both or neither.
 *
 * Only `next()` reaches subscribers, and a `ReplaySubject` replays nothing to them. While the worker runs, the Subject
 * ignores `complete()` and logs the argument of `error()`, so you can forward a source with `source.subscribe(subject)`.
 * An event crosses the network once for each node that has subscribers, and each subscriber gets its own copy.
 *
 * @example
 * ```ts
 * @SwarmFeed() readonly bids = new Subject<Bid>();
 * ```
 */
export function SwarmFeed(options: SwarmFeedOptions = {}): PropertyDecorator {
  return fieldDecorator(FEED_METADATA, { options });
}
