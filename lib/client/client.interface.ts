import type { Member } from '../common/presence/member-list.js';
import type { SwarmClientError } from './client.error.js';
import type { Ticket, TicketApi } from './ticket.interface.js';

/** The members of a `fetch` response that the client reads. */
export interface TicketResponse {
  readonly status: number;
  json(): Promise<unknown>;
}

/** Options for `createClient()`. */
export interface ClientOptions {
  /**
   * The gateway's URL, which may be relative to the page.
   *
   * @default '/swarm'
   */
  readonly url?: string | undefined;
  /** Requests a ticket from its route. Add your credentials here. By default, it's a POST request with cookies. */
  readonly fetch?: ((url: string) => Promise<TicketResponse>) | undefined;
  /** The WebSocket class, for runtimes that have no global one, such as Node.js 20. */
  readonly WebSocket?: (new (url: string) => object) | undefined;
}

/** Receives the items of a `Source`. Without an `error` callback, errors are reported as uncaught. */
export interface SourceObserver<T> {
  next(value: T): void;
  error?(error: SwarmClientError): void;
  complete?(): void;
}

/** Items that you can subscribe to. Nothing is sent until you do, and a subscription survives reconnects. */
export interface Source<T> {
  /** A string that is equal for sources that emit the same items. */
  readonly key: string;
  /** Returns a function that unsubscribes. */
  subscribe(observer: SourceObserver<T>): () => void;
}

declare global {
  interface SymbolConstructor {
    /** The key by which RxJS recognizes other libraries' observables. */
    readonly observable: symbol;
  }
}

/** A `Source` that RxJS's `from()`, Angular's `toSignal()`, and Svelte's `$` prefix accept. */
export interface ObservableSource<T> extends Source<T> {
  /** Returns a function that unsubscribes, which is also its own `unsubscribe` method. */
  subscribe(
    observer: Partial<SourceObserver<T>> | ((value: T) => void),
  ): (() => void) & { unsubscribe(): void };
  [Symbol.observable](): ObservableSource<T>;
}

/** The state of a client's connection. */
export interface ClientStatus {
  /** `idle` if no worker is in use. While it's `reconnecting`, the page's data may be out of date. */
  readonly state: 'idle' | 'connecting' | 'connected' | 'reconnecting';
  /** The last failure to connect, to get a ticket, to reach a subscription's worker, or to send a cast. Connecting clears it, and so do ten connected seconds without another. */
  readonly error: SwarmClientError | undefined;
}

/** An item of a feed. A snapshot replaces everything that came before it. */
export type RemoteFeedItem<Snapshot, Event> =
  | { readonly type: 'snapshot'; readonly data: Snapshot }
  | { readonly type: 'event'; readonly data: Event };

/** A member as a client sees it. */
export interface RemoteMember<Data = unknown, User = unknown> extends Member<Data, User> {
  /** True if this client entered the member. */
  readonly isSelf: boolean;
}

/** A client's membership in a worker's presence. Its methods are bound, so you can pass them as callbacks. */
export interface RemoteSeat<Data = unknown> {
  /**
   * Replaces the member's data. At most one update is sent every 50 ms, and the latest always arrives.
   *
   * @throws SwarmClientError with status 413 if the data exceeds 1 KiB
   */
  update(data: Data): void;
  leave(): void;
  /** Resolves when the seat has ended, to the error if there was one. Never rejects. */
  readonly ended: Promise<SwarmClientError | undefined>;
}

/** A worker, as far as its ticket exposes it. Each method throws a `TypeError` if its payload can't be serialized. */
export interface RemoteWorker<A extends TicketApi = TicketApi> {
  /**
   * Calls a handler and resolves to its reply. If the connection or a node fails, the call is resent until its timeout,
   * and applied once. A writing call settles after this client's live queries and feeds show its changes, or a second later.
   *
   * @param message the payload, followed by options. `timeoutMs` is 30,000 by default, and 60,000 at most.
   * @throws SwarmClientError. With the code `ERR_SWARM_OUTCOME_UNKNOWN`, the call may have been applied.
   */
  call<K extends keyof A['call'] & string>(
    name: K,
    ...message: [...A['call'][K]['args'], options?: { readonly timeoutMs?: number | undefined }]
  ): Promise<A['call'][K]['result']>;
  /** Sends a message at most once, without a reply. If it's refused, or can't be sent within five seconds, `client.status` has the error. */
  cast<K extends keyof A['cast'] & string>(name: K, ...message: A['cast'][K]['args']): void;
  /**
   * Emits the result of a read-only handler now, and whenever it changes. Successive results share their unchanged
   * objects. It completes if the worker is deleted.
   */
  live<K extends keyof A['live'] & string>(
    name: K,
    ...message: A['live'][K]['args']
  ): ObservableSource<A['live'][K]['result']>;
  /**
   * Emits a snapshot, and then the feed's events. If events may have been missed, it emits a new snapshot.
   *
   * @param message the payload of the snapshot handler
   */
  feed<K extends keyof A['feed'] & string>(
    name: K,
    ...message: A['feed'][K]['args']
  ): ObservableSource<RemoteFeedItem<A['feed'][K]['snapshot'], A['feed'][K]['event']>>;
  /**
   * Iterates over the items of a read-only handler. It fails if the connection is lost after the first item.
   *
   * @param message the payload, followed by options. Aborting `signal` cancels the stream, and ends the loop without an error.
   */
  stream<K extends keyof A['stream'] & string>(
    name: K,
    ...message: [...A['stream'][K]['args'], options?: { readonly signal?: AbortSignal | undefined }]
  ): AsyncIterable<A['stream'][K]['result']>;
  /** Emits the worker's members now, and whenever they change. */
  members(): ObservableSource<Array<RemoteMember<A['presence']['data'], A['presence']['user']>>>;
  /**
   * Makes this client a member, as the user that its ticket names. If a later ticket names another, the seat ends with
   * `ERR_SWARM_USER_CHANGED`.
   *
   * @throws SwarmClientError with status 413 if the data exceeds 1 KiB
   */
  enter(data: A['presence']['data']): RemoteSeat<A['presence']['data']>;
}

/** Talks to any number of workers over one WebSocket, which is open only while they're in use. */
export interface SwarmClient {
  /**
   * Returns a handle to a worker. It does no I/O, so you can call it in every render.
   *
   * @typeParam T the return type of the ticket route, which may be a promise
   * @param ticketUrl the route that returns the worker's ticket
   */
  worker<T extends Ticket | Promise<Ticket> = Ticket>(
    ticketUrl: string,
  ): RemoteWorker<NonNullable<Awaited<T>['~api']>>;
  /** Emits whether the WebSocket is open, now and whenever that changes. */
  readonly connected: ObservableSource<boolean>;
  /** Emits the state of the connection and the last error, now and whenever they change. */
  readonly status: ObservableSource<ClientStatus>;
  /**
   * Ends all requests and forgets all tickets. Call it after a logout, a login, or a change of tenant. You can use the
   * client again afterward. Mounted React hooks start over, but `useSeat()` waits for its next update.
   */
  close(): void;
}
