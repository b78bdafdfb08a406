// Batches many workers' store requests into a few database statements. Each statement has its own deadline and outcome.
// `BatchLimit` decides its size, and `RequestBacklog` its requests. Those for one name are sent in the order in which they were added,
// except for a retry on a locked row.
import { withoutStack } from '../../../common/errors/without-stack.js';
import { jitteredDelay, backoffMs } from '../../../common/runtime/backoff.js';
import { promiseWithResolvers } from '../../../common/runtime/promise-with-resolvers.js';
import type { Runtime, Timer } from '../../../common/runtime/runtime.interface.js';
import { type StoreOutcome, STATEMENT_TIMEOUT_MS, StoreError } from '../../../stores/index.js';
import { BatchLimit } from './batch-limit.js';
import { type BacklogItem, RequestBacklog } from './request-backlog.js';

/**
 * Maximum number of concurrent statements. While the database writes one statement to disk, it can process
 * the next.
 */
const MAX_STATEMENTS = 2;
/** A running statement may be stuck, so a smaller one waits for it only this long. */
const MAX_HOLD_MS = 50;
/** Below this size, the load is light, and waiting for a distant database would cost more than a statement. */
const MIN_REQUESTS_TO_HOLD = 8;
/**
 * How long to retry a request while its database row is locked. Short enough for the error to arrive before
 * the caller times out.
 */
const LOCKED_WAIT_MS = STATEMENT_TIMEOUT_MS - 1_000;
const LOCKED_RETRY_MS = 5;
const LOCKED_RETRY_MAX_MS = 500;

/** Describes the requests of one queue. */
export interface RequestKind<Q, R> {
  /** Returns the size of a request's values. Omit it if they're small. */
  readonly requestBytes?: (request: Q) => number;
  /** Returns the size of the state in a result. Omit it if results have none. */
  readonly stateBytes?: (result: R) => number;
  /** True if a request only reads a row, so that all that are waiting for one name can share a result. */
  readonly isRead?: boolean;
  /**
   * Returns false if the database is only slow. Otherwise, the requests that a failed statement has left behind fail with it, because
   * each would wait for many timeouts.
   */
  readonly isUnavailable?: () => boolean;
}

export interface RequestOptions<Q> {
  /** Throws if the request is no longer needed when its turn comes. The request then fails without being sent. */
  readonly assertWanted?: (() => void) | undefined;
  /** Called when the request's turn comes. Returns a newer request to send in its place, if there is one. */
  readonly refresh?: (() => Q | undefined) | undefined;
  /** True if the request repeats one that failed, and no new caller is waiting for it. */
  readonly isOverdue?: boolean | undefined;
}

interface Waiting<Q, R> extends BacklogItem, Pick<RequestOptions<Q>, 'assertWanted' | 'refresh'> {
  request: Q;
  readonly promise: Promise<R>;
  readonly resolve: (result: R) => void;
  readonly reject: (error: Error) => void;
  /** The number of statements that had been sent when the request was queued. */
  queuedAfter: number;
  /** Set once the request has found its row locked. */
  locked: { readonly since: number; retries: number } | undefined;
}

export class StoreRequests<Q extends { readonly name: string }, R> {
  private readonly backlog = new RequestBacklog<Waiting<Q, R>>();
  /** The requests that wait for an earlier one with the same name, in order. */
  private readonly followers = new Map<string, Array<Waiting<Q, R>>>();
  /** The requests of each statement in flight. */
  private readonly sent = new Set<ReadonlyArray<Waiting<Q, R>>>();
  private readonly limit: BatchLimit;
  private isScheduled = false;
  private hold: Timer | undefined;
  private statements = 0;

  constructor(
    private readonly runtime: Runtime,
    /** Returns one outcome per request, in the order of the requests. */
    private readonly send: (requests: readonly Q[]) => Promise<ReadonlyArray<StoreOutcome<R>>>,
    private readonly kind: RequestKind<Q, R> = {},
  ) {
    this.limit = new BatchLimit(kind.stateBytes !== undefined);
  }

  /** True if a statement with several requests is running. */
  get hasBatchInFlight(): boolean {
    return [...this.sent].some(({ length }) => length > 1);
  }

  /**
   * Queues a request and returns its result, which comes from a statement that is sent after this call.
   *
   * @throws StoreError if this request or its whole statement fails
   */
  add(request: Q, options?: RequestOptions<Q>): Promise<R> {
    const { name } = request;
    const earlier = this.backlog.get(name);
    if (earlier) this.backlog.prefer(name);
    if (earlier && (this.kind.isRead || earlier.request === request)) return earlier.promise;
    const { promise, resolve, reject } = promiseWithResolvers<R>();
    this.enqueue({
      name,
      request,
      promise,
      resolve,
      reject,
      assertWanted: options?.assertWanted,
      refresh: options?.refresh,
      since: options?.isOverdue ? -Infinity : this.runtime.now(),
      queuedAfter: 0,
      locked: undefined,
      previous: undefined,
      next: undefined,
    });
    return promise;
  }

  /** See `RequestBacklog.prefer`. */
  prefer(name: string): void {
    this.backlog.prefer(name);
  }

  /** Fails all pending requests now, as a timeout would later. Those that have been sent may still take effect. */
  abandon(errorFor: (request: Q) => StoreError): void {
    for (const batch of this.sent) for (const { request, reject } of batch) reject(errorFor(request));
    this.failUnsent(Infinity, errorFor);
  }

  private enqueue(waiting: Waiting<Q, R>): void {
    const { name } = waiting;
    const followers = this.followers.get(name);
    waiting.queuedAfter = this.statements;
    if (followers) followers.push(waiting);
    else if (this.backlog.get(name)) this.followers.set(name, [waiting]);
    else this.backlog.add(waiting);
    this.schedule();
  }

  /** A statement costs as much as several rows, so one that would be smaller than the running one waits for more requests. */
  private schedule(mayHold = true): void {
    if (this.isScheduled || this.sent.size >= MAX_STATEMENTS || this.backlog.isEmpty) return;
    const [running = []] = this.sent;
    if (mayHold && running.length >= MIN_REQUESTS_TO_HOLD && this.backlog.size < running.length) {
      this.hold ??= this.runtime.after(MAX_HOLD_MS, () => {
        this.hold = undefined;
        this.schedule(false);
      });
      return;
    }
    this.hold?.cancel();
    this.hold = undefined;
    this.isScheduled = true;
    // An idle node sends the statement before it writes to its peers, because the database takes the longest.
    this.runtime.deferRequest(() => void this.sendNext(), 'soon');
  }

  private async sendNext(): Promise<void> {
    const { runtime, kind, limit } = this;
    this.isScheduled = false;
    const sentAt = runtime.now();
    const { batch, size } = this.nextBatch(sentAt);
    if (batch.length > 0) {
      const statement = ++this.statements;
      this.sent.add(batch);
      this.schedule();
      try {
        const outcomes = await this.send(batch.map(({ request }) => request));
        let stateBytes = 0;
        for (const [index, waiting] of batch.entries()) {
          const outcome = outcomes[index] as StoreOutcome<R>;
          if (outcome instanceof StoreError) {
            void this.requestFailed(waiting, outcome);
          } else {
            stateBytes += kind.stateBytes?.(outcome) ?? 0;
            waiting.resolve(outcome);
          }
        }
        const now = runtime.now();
        limit.succeeded(Math.max(size, stateBytes), now - sentAt);
        if (kind.stateBytes) limit.statesRead(batch.length, stateBytes, now);
      } catch (error) {
        limit.failed(size);
        for (const { name, reject } of batch) reject(errorAbout(name, error as Error));
        if (kind.isUnavailable?.() !== false)
          this.failUnsent(statement, ({ name }) => errorAbout(name, error as Error));
      }
      this.sent.delete(batch);
      if (this.followers.size > 0) for (const { name } of batch) this.releaseFollower(name);
    }
    this.schedule();
  }

  private nextBatch(now: number): { readonly batch: Array<Waiting<Q, R>>; readonly size: number } {
    const { limit, kind } = this;
    const maxRequests = limit.maxRequests(now);
    const batch: Array<Waiting<Q, R>> = [];
    const dropped: string[] = [];
    let size = 0;
    this.backlog.take(now, (waiting) => {
      try {
        waiting.assertWanted?.();
        waiting.request = waiting.refresh?.() ?? waiting.request;
      } catch (error) {
        waiting.reject(error as Error);
        dropped.push(waiting.name);
        return true;
      }
      const more = limit.sizeOf(kind.requestBytes?.(waiting.request) ?? 0);
      if (batch.length > 0 && (batch.length >= maxRequests || size + more > limit.bytes)) return false;
      batch.push(waiting);
      size += more;
      return true;
    });
    for (const name of dropped) this.releaseFollower(name);
    return { batch, size };
  }

  /** Queues a name's next request, once an earlier one has ended. */
  private releaseFollower(name: string): void {
    const followers = this.followers.get(name);
    if (!followers || this.backlog.get(name)) return;
    this.backlog.add(followers.shift()!);
    if (followers.length === 0) this.followers.delete(name);
  }

  /** Fails the requests that were already waiting when the given statement was sent. */
  private failUnsent(statement: number, errorFor: (request: Q) => Error): void {
    for (const [name, followers] of this.followers) {
      while (followers[0] && followers[0].queuedAfter < statement) {
        const { request, reject } = followers.shift()!;
        reject(errorFor(request));
      }
      if (followers.length === 0) this.followers.delete(name);
    }
    for (const waiting of this.backlog.items()) {
      if (waiting.queuedAfter >= statement) continue;
      this.backlog.delete(waiting);
      waiting.reject(errorFor(waiting.request));
      this.releaseFollower(waiting.name);
    }
  }

  /**
   * Handles a failed request. If its database row is locked, the request is retried. Otherwise, it's
   * rejected. Waiting for the lock in the database would block the whole statement and a connection.
   */
  private async requestFailed(waiting: Waiting<Q, R>, error: StoreError): Promise<void> {
    const { runtime } = this;
    const locked = (waiting.locked ??= { since: runtime.now(), retries: 0 });
    if (error.failure !== 'locked' || runtime.now() - locked.since > LOCKED_WAIT_MS)
      return waiting.reject(error);
    await jitteredDelay({ runtime }, backoffMs(LOCKED_RETRY_MS, locked.retries++, LOCKED_RETRY_MAX_MS));
    return this.enqueue(waiting);
  }
}

/** A statement's error lists all its rows, and a caller must not learn the names of other workers. */
function errorAbout(name: string, error: Error): Error {
  if (!(error instanceof StoreError)) return error;
  return withoutStack(
    () => new StoreError(error.database, error.operation, [name], error.cause, error.failure),
  );
}
