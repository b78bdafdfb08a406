// The part of a node's report that describes recent calls. Every list is bounded.
import type { RefusalReason } from '../../kernel/workers/mailbox/overload.js';

/** The label for calls whose worker type or pattern isn't known, or didn't fit within the limits. */
export const OTHER = '(other)';

/** The maximum length of each list of workers. */
export const MAX_LISTED_WORKERS = 10;

/** A distribution of durations. Combine several with `mergedLatency`, and read one with `quantileMs`. */
export interface Latency {
  /** The number of durations in each bucket of `BUCKET_BOUNDS_MS`, followed by the number of longer ones. */
  readonly buckets: readonly number[];
  readonly sumMs: number;
  readonly maxMs: number;
}

/**
 * The calls to one handler that a node has counted. A call is counted by its caller's node, and a cast or
 * reminder by the node that handles or drops it, so the sum over all nodes includes each of them once.
 */
export interface HandlerReport {
  readonly type: string;
  readonly pattern: string;
  readonly calls: number;
  readonly failures: number;
  readonly latency: Latency;
}

/** The failed calls to one worker that have the same pattern, code, and message, apart from IDs. */
export interface ErrorReport {
  /** When the latest of these calls failed, in milliseconds since the Unix epoch. */
  readonly at: number;
  readonly count: number;
  readonly name: string;
  readonly type: string;
  readonly pattern: string;
  /** A swarm error's code, `HTTP_` and a status, or the code or name of the error that the handler threw. */
  readonly code: string;
  /** The message of the latest call. */
  readonly message: string;
  /** How often other workers, whose own entries were evicted, had this error. Absent if none did. */
  readonly othersCount?: number;
}

/** The handler runs of one worker on the reporting node. */
export interface WorkerActivity {
  readonly name: string;
  readonly type: string;
  readonly messages: number;
  readonly failures: number;
  readonly meanMs: number;
  readonly maxMs: number;
}

export interface MailboxReport {
  readonly name: string;
  readonly type: string;
  readonly waiting: number;
}

export interface RefusedWorker {
  readonly name: string;
  readonly type: string;
  readonly count: number;
}

/** The messages that the reporting node has refused for one reason. */
export interface RefusalReport {
  readonly reason: RefusalReason;
  readonly count: number;
  /** The workers with the most refusals. */
  readonly workers: readonly RefusedWorker[];
}

/** A node's activity in the last minute. */
export interface ActivityReport {
  /** The period that the counts cover: 50 to 60 seconds, or less if the node has just started. */
  readonly periodMs: number;
  /** Totals by worker type. Unlike `handlers`, this list is never truncated. */
  readonly types: ReadonlyArray<Omit<HandlerReport, 'pattern'>>;
  /** The handlers with the most failures, and then those with the most calls. */
  readonly handlers: readonly HandlerReport[];
  /** The latest failures, newest first. They may be older than a minute. */
  readonly errors: readonly ErrorReport[];
  /** The workers with the most messages. */
  readonly busiest: readonly WorkerActivity[];
  /** The workers with the highest `meanMs`. */
  readonly slowest: readonly WorkerActivity[];
  /** The workers whose handlers failed most often. */
  readonly failing: readonly WorkerActivity[];
  /** The workers with the most queued messages right now. */
  readonly mailboxes: readonly MailboxReport[];
  readonly refusals: readonly RefusalReport[];
}

export interface StoreReport {
  /** `connecting` until the first statement has succeeded or failed. */
  readonly status: 'available' | 'connecting' | 'unavailable';
  /** The database's latest error while the store is unavailable. */
  readonly reason: string | null;
  /** The number of workers whose latest save failed and is being retried. */
  readonly unsaved: number;
}
