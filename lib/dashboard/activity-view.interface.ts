// The data model for the calls of the last minute, summed over all nodes.

/** Statistics of calls, casts, and reminders. An error with an HTTP status below 500 isn't a failure. */
export interface CallsView {
  readonly calls: number;
  readonly failures: number;
  readonly perSecond: number;
  /** The median latency, estimated from a histogram. It's `null` if no call was timed. */
  readonly medianMs: number | null;
  readonly p99Ms: number | null;
}

export interface HandlerView extends CallsView {
  readonly type: string;
  readonly pattern: string;
}

/** The failed calls to one handler that have the same code and message, apart from IDs. `name` and `message` are the latest call's. */
export interface CallErrorView {
  /** When the latest of these calls failed, in milliseconds since the Unix epoch. */
  readonly at: number;
  readonly count: number;
  readonly name: string;
  readonly type: string;
  readonly pattern: string;
  readonly code: string;
  readonly message: string;
  /** True if `count` includes calls to other workers. */
  readonly hasOthers?: boolean;
}

/** The handler runs of one worker. */
export interface WorkerLoadView {
  readonly name: string;
  readonly type: string;
  readonly messages: number;
  readonly perSecond: number;
  readonly failures: number;
  readonly meanMs: number;
  readonly maxMs: number;
}

export interface ActivityView {
  /** The handlers with the most failures, and then those with the most calls. */
  readonly handlers: readonly HandlerView[];
  /** The latest failures, newest first. They may be older than a minute. */
  readonly errors: readonly CallErrorView[];
  readonly busiest: readonly WorkerLoadView[];
  readonly slowest: readonly WorkerLoadView[];
  readonly failing: readonly WorkerLoadView[];
  readonly mailboxes: ReadonlyArray<{
    readonly name: string;
    readonly type: string;
    readonly waiting: number;
  }>;
  /** The IDs of the members whose calls are missing, because they didn't respond. */
  readonly unreported: readonly string[];
}
