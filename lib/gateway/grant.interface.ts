import type { GivenCaller, SwarmCaller } from '../kernel/workers/api/swarm-caller.interface.js';
import type { PresenceDataOf, PresenceUserOf } from '../nest/presence/presence-types.js';
import type { Answer, HandlerOf, MessageArgs, StartArgs } from '../nest/services/message-types.js';
import type { FeedEvent, FeedsOf, StreamItem } from '../nest/services/stream-types.js';

/** What a ticket allows one user to do with one worker of class `W`. Everything that it doesn't list is refused. */
export interface Grant<W> {
  /** Becomes `ctx.caller`. Its `id` also separates the users' calls, members, and connection limits. */
  readonly caller: SwarmCaller;
  /** Lets the client's requests start the worker. Otherwise, they fail with status 404 if it doesn't exist. */
  readonly create?:
    | (undefined extends StartArgs<W> ? boolean : false)
    | { readonly args: StartArgs<W> }
    | undefined;
  /** The methods that the client may call. */
  readonly call?: readonly HandlerOf<W>[] | undefined;
  /** The methods that the client may send casts to. */
  readonly cast?: readonly HandlerOf<W>[] | undefined;
  /** The `@ReadOnly()` methods that the client may use as live queries. */
  readonly live?: readonly HandlerOf<W>[] | undefined;
  /** The `@ReadOnly()` methods that the client may stream. */
  readonly stream?: readonly HandlerOf<W>[] | undefined;
  /** The feeds that the client may follow, each with its snapshot method, or `true` if it has none. */
  readonly feed?: { readonly [K in FeedsOf<W>]?: HandlerOf<W> | true | undefined } | undefined;
  /** Payloads that replace the client's, by method. Use it for a per-user query, such as `{ hand: user.id }`. */
  readonly data?: { readonly [K in HandlerOf<W>]?: MessageArgs<W, K>[0] } | undefined;
  /** Lets the client see the members, and enter as this user. The other members see this value, without its hidden fields. */
  readonly presence?: PresenceUserOf<W> | undefined;
  /** Ends the ticket before the module's `ticketTtlMs`, for example when the user's token expires. */
  readonly expiresAt?: Date | undefined;
}

/** A `Grant` whose caller may have a numeric `id`. */
export type GivenGrant<W> = Omit<Grant<W>, 'caller'> & { readonly caller: SwarmCaller | GivenCaller };

/** The type of member `K` of grant `G`, or `never` if it has none. */
type Granted<G, K extends string> = G extends unknown
  ? K extends keyof G
    ? NonNullable<G[K]>
    : never
  : never;
type ItemsOf<List> = List extends readonly (infer Name extends string)[] ? Name : never;
type KeysOf<T> = T extends unknown ? keyof T & string : never;
/** The payload that the client sends to method `K`, which is none if the grant fixes it. */
type SentArgs<W, G, K> = K extends KeysOf<Granted<G, 'data'>> ? [data?: undefined] : MessageArgs<W, K>;
type FeedApi<W, G, K, Snapshot> = Snapshot extends string
  ? { args: SentArgs<W, G, Snapshot>; snapshot: Answer<W, Snapshot>; event: FeedEvent<W, K> }
  : { args: []; snapshot: Record<string, never>; event: FeedEvent<W, K> };

/** The types of the requests that grant `G` allows for worker class `W`. */
export type ApiOf<W, G> = {
  call: { [K in ItemsOf<Granted<G, 'call'>>]: { args: SentArgs<W, G, K>; result: Answer<W, K> } };
  cast: { [K in ItemsOf<Granted<G, 'cast'>>]: { args: SentArgs<W, G, K> } };
  live: { [K in ItemsOf<Granted<G, 'live'>>]: { args: SentArgs<W, G, K>; result: Answer<W, K> } };
  stream: { [K in ItemsOf<Granted<G, 'stream'>>]: { args: SentArgs<W, G, K>; result: StreamItem<W, K> } };
  feed: { [K in KeysOf<Granted<G, 'feed'>>]: FeedApi<W, G, K, Granted<Granted<G, 'feed'>, K>> };
  presence: [Granted<G, 'presence'>] extends [never]
    ? never
    : { data: PresenceDataOf<W>; user: PresenceUserOf<W> };
};
