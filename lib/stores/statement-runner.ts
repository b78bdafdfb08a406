// Runs a node's statements on the application's client: a few at a time, each with a deadline, and outside of any request's async
// context.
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
/** The shortest delay before retrying a statement that conflicted with another transaction. */
const BUSY_DELAY_MS = 3;

/** Runs a statement in surroundings of the node's choice, such as a context in which tracing is turned off. */
export type StatementWrapper = <R>(statement: () => Promise<R>) => Promise<R>;

interface QueuedStatement {
  start(): void;
  restartTimeout(): void;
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
  /** The statements that wait for their turn, oldest first. */
  private readonly queue = new Set<QueuedStatement>();

  constructor(
    private readonly backend: StoreBackend,
    private readonly runtime: Runtime,
    private readonly wrap: StatementWrapper = (statement) => statement(),
  ) {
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
  async run<R>(statement: () => Promise<R>, timeoutMs: number): Promise<R> {
    const { runtime, backend } = this;
    const deadline = runtime.now() + timeoutMs;
    for (;;) {
      const delayMs = BUSY_DELAY_MS * (1 + runtime.random());
      try {
        return await this.runOnce(statement, deadline, timeoutMs);
      } catch (error) {
        if (!backend.isBusy(error) || backend.isRowError(error) || runtime.now() + delayMs >= deadline)
          throw error;
      }
      await new Promise<void>((resolve) => {
        runtime.after(delayMs, resolve);
      });
    }
  }

  private runOnce<R>(statement: () => Promise<R>, deadline: number, timeoutMs: number): Promise<R> {
    return new Promise((resolve, reject) => {
      let isAbandoned = false;
      const timedOut = (): void => {
        reject(new StatementTimeoutError(`timed out after ${Math.round(timeoutMs)} ms`));
        if (this.queue.delete(queued)) return;
        isAbandoned = true;
        this.running--;
        this.abandoned++;
        this.stalled.add();
        this.backend.statementTimedOut();
        this.startQueued();
      };
      let timer = this.runtime.after(Math.max(0, deadline - this.runtime.now()), timedOut);
      const settled = (): void => {
        timer.cancel();
        if (isAbandoned) this.abandoned--;
        else this.running--;
        this.startQueued();
      };
      const queued: QueuedStatement = {
        start: () => {
          this.running++;
          const startedAt = this.runtime.now();
          const failed = (error: unknown): never => {
            // The client gives up on the connection at its own time, which can be before or after the store's timeout.
            if (this.runtime.now() - startedAt >= STALLED_MS) this.stalled.add();
            throw error;
          };
          this.context
            .runInAsyncScope(() => this.wrap(statement))
            .then((result) => this.replied(result), failed)
            .finally(settled)
            .then(resolve, reject);
        },
        restartTimeout: () => {
          timer.cancel();
          timer = this.runtime.after(timeoutMs, timedOut);
        },
      };
      this.queue.add(queued);
      this.startQueued();
    });
  }

  private replied<R>(result: R): R {
    this.repliedAt = this.runtime.now();
    for (const queued of this.queue) queued.restartTimeout();
    return result;
  }

  private startQueued(): void {
    for (const queued of this.queue) {
      if (this.running + this.stalled.count >= MAX_RUNNING || this.abandoned >= MAX_ABANDONED) return;
      this.queue.delete(queued);
      queued.start();
    }
  }
}
