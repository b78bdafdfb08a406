/** The CLI's exit codes. Scripts depend on these values. */
export const EXIT = {
  ok: 0,
  /** The cluster or the worker has a problem that needs attention. */
  unhealthy: 1,
  wrongUsage: 2,
  /** The name isn't registered, or the node or task wasn't found. */
  unknown: 3,
  /** The URL is unreachable or isn't a dashboard, or the dashboard can't answer right now. */
  noConnection: 4,
  /** A guard rejected the request, actions are disabled, or the action wasn't confirmed. */
  refused: 5,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** An error that makes the CLI print its message and exit with `code`. */
export class CommandError extends Error {
  constructor(
    readonly code: ExitCode,
    message: string,
  ) {
    super(message);
  }
}

/** The server has replied that this request failed, so another request may still succeed. */
export class FailedRequestError extends CommandError {
  constructor(message: string) {
    super(EXIT.noConnection, message);
  }
}
