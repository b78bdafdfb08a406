// Batches many workers' store requests into a few database statements.
import { jitteredDelay, backoffMs } from '../../../common/runtime/backoff.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import { type StoreOutcome, STATEMENT_TIMEOUT_MS, StoreError } from '../../../stores/index.js';

/**
 * Maximum number of concurrent statements. While the database writes one statement to disk, it can process
 * the next.
 */
const MAX_STATEMENTS = 2;
/**
 * How long to retry a request while its database row is locked. Short enough for the error to arrive before
 * the caller times out.
 */
const LOCKED_WAIT_MS = STATEMENT_TIMEOUT_MS - 1_000;
const LOCKED_RETRY_MS = 5;
const LOCKED_RETRY_MAX_MS = 500;

interface Waiting<Q, R> {
  readonly request: Q;
  readonly resolve: (result: R) => void;
  readonly reject: (error: unknown) => void;
  /** Set once the request has found its row locked. */
  locked: { readonly since: number; retries: number } | undefined;
}

export class StoreRequests<Q, R> {
  private waiting: Array<Waiting<Q, R>> = [];
  /** The requests of each statement in flight. */
  private readonly sent = new Set<ReadonlyArray<Waiting<Q, R>>>();
  private statements = 0;

  constructor(
    private readonly runtime: Runtime,
    /** Returns one outcome per request, in the order of the requests. */
    private readonly send: (requests: readonly Q[]) => Promise<ReadonlyArray<StoreOutcome<R>>>,
  ) {}

  /**
   * Adds a request to the next statement and returns its result.
   *
   * @throws StoreError if this request or its whole statement fails
   */
  add(request: Q): Promise<R> {
    return new Promise((resolve, reject) => this.enqueue({ request, resolve, reject, locked: undefined }));
  }

  /** Fails all pending requests now, as a timeout would later. Those that have been sent may still take effect. */
  abandon(errorFor: (request: Q) => StoreError): void {
    for (const batch of [...this.sent, this.waiting.splice(0)])
      for (const { request, reject } of batch) reject(errorFor(request));
  }

  private enqueue(waiting: Waiting<Q, R>): void {
    this.waiting.push(waiting);
    if (this.statements >= MAX_STATEMENTS) return;
    this.statements++;
    // The statement is sent before this node writes to its peers, because the database takes the longest.
    this.runtime.soon(() => void this.sendAll());
  }

  private async sendAll(): Promise<void> {
    while (this.waiting.length > 0) {
      const batch = this.waiting;
      this.waiting = [];
      this.sent.add(batch);
      try {
        const outcomes = await this.send(batch.map(({ request }) => request));
        for (const [index, waiting] of batch.entries()) {
          const outcome = outcomes[index] as StoreOutcome<R>;
          if (outcome instanceof StoreError) void this.requestFailed(waiting, outcome);
          else waiting.resolve(outcome);
        }
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
      this.sent.delete(batch);
    }
    this.statements--;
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
