// Runs a node's statements on the application's client: a few at a time, each with a deadline, and outside of any request's async
// context.
import { Deadlines, DeadlineTask } from '../common/runtime/deadlines.js';
import { NodeAsyncContext } from '../common/runtime/node-async-context.js';
import type { Runtime } from '../common/runtime/runtime.interface.js';
import { StalledStatements } from './stalled-statements.js';
import type { StoreBackend } from './backend/store-backend.js';
import { StatementTimeoutError } from './backend/store.error.js';

/**
 * The maximum number of concurrent statements, so that the store can't exhaust a pool that it shares with the
 * application.
 */
const MAX_RUNNING = 4;
/**
 * The maximum number of timed-out statements still pending in the client. This keeps its queue from growing
 * while the database hangs.
 */
const MAX_ABANDONED = 16;
/** A statement that fails after this long may still be running on the server. */
const STALLED_MS = 1_000;
/** Node.js rounds timers down, so a client's timeout can expire this much before a deadline of the same length. */
const TIMER_ERROR_MS = 5;
/** The shortest delay before retrying a statement that conflicted with another transaction. */
const BUSY_DELAY_MS = 3;

/** Runs a statement in surroundings of the node's choice, such as a context in which tracing is turned off. */
export type StatementWrapper = <R>(statement: () => Promise<R>) => Promise<R>;

interface QueuedStatement {
  start(): void;
  restartTimeout(now: number): void;
}

export class StatementRunner {
  /** The monotonic time at which a statement last succeeded, even if it had timed out. */
  repliedAt = -Infinity;
  /**
   * The async context that statements run in. Transaction libraries find the current transaction in the async
   * context, so a statement that ran in a request's context could be rolled back with that request's
   * transaction.
   */
  private readonly context = new NodeAsyncContext();
  private running = 0;
  private abandoned = 0;
  private readonly stalled: StalledStatements;
  private readonly deadlines: Deadlines;
  /** The statements that wait for their turn, oldest first. */
  private readonly queue = new Set<QueuedStatement>();

  constructor(
    private readonly backend: StoreBackend,
    private readonly runtime: Runtime,
    private readonly wrap: StatementWrapper = (statement) => statement(),
  ) {
    this.deadlines = new Deadlines(runtime);
    const count = backend.countStalled?.bind(backend);
    const countOutsideRequests =
      count && ((ageMs: number) => this.context.runInAsyncScope(() => wrap(() => count(ageMs))));
    this.stalled = new StalledStatements(runtime, countOutsideRequests, () => this.startQueued());
  }

  /**
   * Runs a database statement, and retries it while the database is busy. If the statement fails, rejects
   * with the client's error. If it's still pending after `timeoutMs`, rejects with a `StatementTimeoutError`. Waiting for its turn
   * counts only since the last reply to another statement.
   */
  run<R>(statement: () => Promise<R>, timeoutMs: number): Promise<R> {
    const { runtime, backend } = this;
    const { logins } = backend;
    if (logins.error && runtime.now() < logins.retryAt) return Promise.reject(logins.error);
    const deadline = runtime.now() + timeoutMs;
    return new Promise((resolve, reject) => {
      const attempt = (): void => {
        const delayMs = BUSY_DELAY_MS * (1 + runtime.random());
        this.runOnce(statement, deadline, timeoutMs, resolve, (error) => {
          if (backend.isBusy(error) && !backend.isRowError(error) && runtime.now() + delayMs < deadline)
            runtime.after(delayMs, attempt);
          else reject(error);
        });
      };
      attempt();
    });
  }

  /** Takes callbacks, because every promise between the database's reply and the caller's delays each save. */
  private runOnce<R>(
    statement: () => Promise<R>,
    deadline: number,
    timeoutMs: number,
    succeeded: (result: R) => void,
    failed: (error: unknown) => void,
  ): void {
    const { runtime, deadlines } = this;
    let isAbandoned = false;
    const timeout = new DeadlineTask(() => {
      failed(new StatementTimeoutError(`timed out after ${Math.round(timeoutMs)} ms`));
      if (this.queue.delete(queued)) return;
      isAbandoned = true;
      this.running--;
      this.abandoned++;
      this.stalled.add();
      this.backend.statementTimedOut();
      this.startQueued();
    });
    const settled = (): void => {
      deadlines.clear(timeout);
      if (isAbandoned) this.abandoned--;
      else this.running--;
      this.startQueued();
    };
    const queued: QueuedStatement = {
      start: () => {
        this.running++;
        const startedAt = runtime.now();
        this.send(statement).then(
          (result) => {
            this.replied();
            settled();
            if (!isAbandoned) succeeded(result);
          },
          (error: unknown) => {
            const now = runtime.now();
            // The client was given the same timeout, and the outcome mustn't depend on whose timer fires first.
            const isOverdue = now >= timeout.at - TIMER_ERROR_MS && !this.backend.isBusy(error);
            if (isOverdue && !isAbandoned) timeout.due();
            // The client gives up on the connection at its own time, which can be before or after the store's timeout.
            if (now - startedAt >= STALLED_MS) this.stalled.add();
            const refusal = this.backend.loginRefusalOf(error);
            if (refusal) this.backend.logins.refused(refusal, now);
            settled();
            if (!isAbandoned) failed(refusal ?? error);
          },
        );
      },
      restartTimeout: (now) => {
        deadlines.clear(timeout);
        deadlines.set(timeout, now + timeoutMs, now);
      },
    };
    deadlines.set(timeout, deadline, runtime.now());
    this.queue.add(queued);
    this.startQueued();
  }

  /** A synchronous error would keep the statement's slot, or crash the process if another statement's reply had started it. */
  private send<R>(statement: () => Promise<R>): Promise<R> {
    try {
      return this.context.runInAsyncScope(this.wrap<R>, undefined, statement);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  private replied(): void {
    this.repliedAt = this.runtime.now();
    // After a password has changed, the open connections still work.
    this.backend.logins.error = undefined;
    for (const queued of this.queue) queued.restartTimeout(this.repliedAt);
  }

  private startQueued(): void {
    for (const queued of this.queue) {
      if (this.running + this.stalled.count >= MAX_RUNNING || this.abandoned >= MAX_ABANDONED) return;
      this.queue.delete(queued);
      queued.start();
    }
  }
}
