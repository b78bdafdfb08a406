// Classifies the errors that calls end with, and remembers the latest failures.
import {
  IdempotencyError,
  RemoteError,
  SwarmError,
  WorkerNotFoundError,
  WorkerStartError,
  WorkerTypeMismatchError,
} from '../../common/errors/index.js';
import { errorNameOf, messageOf } from '../../common/errors/thrown.js';
import { truncate } from '../../common/errors/truncate.js';
import type { ErrorReport } from './activity-report.js';

const CODE_CHARS = 64;
const MAX_ERRORS = 20;
const MAX_ERRORS_PER_WORKER = 5;

/**
 * True unless the error is a client error, which is a correct reply to a wrong request. A swarm error's HTTP
 * status doesn't decide this: a full mailbox has 429, and a missing handler has 404.
 */
export function isFailure(error: Error): boolean {
  if (error instanceof RemoteError) return (error.remote.statusCode ?? 500) >= 500;
  // It has a lower status only if `onWorkerStart` threw an `HttpException`.
  if (error instanceof WorkerStartError) return error.status >= 500;
  return !(
    error instanceof WorkerNotFoundError ||
    error instanceof WorkerTypeMismatchError ||
    error instanceof IdempotencyError
  );
}

/** See `ErrorReport.code`. */
export function codeOf(error: Error): string {
  if (!(error instanceof RemoteError)) return error instanceof SwarmError ? error.code : errorNameOf(error);
  const { statusCode, code, name } = error.remote;
  return statusCode === undefined ? truncate(String(code || name), CODE_CHARS) : `HTTP_${statusCode}`;
}

/** The latest failures. Repeats are merged, and each worker has a limit, so that one failing worker doesn't evict the others. */
export class LatestErrors {
  /** Newest first. */
  private readonly errors: ErrorReport[] = [];

  add(failure: Omit<ErrorReport, 'count' | 'message'>, error: Error): void {
    const { errors } = this;
    const { name, pattern, code } = failure;
    const message = messageOf(error);
    const own = errors.filter((one) => one.name === name);
    const earlier = own.find(
      (one) => one.pattern === pattern && one.code === code && one.message === message,
    );
    const replaced = earlier ?? own[MAX_ERRORS_PER_WORKER - 1];
    if (replaced) errors.splice(errors.indexOf(replaced), 1);
    if (errors.unshift({ ...failure, count: (earlier?.count ?? 0) + 1, message }) > MAX_ERRORS) errors.pop();
  }

  list(): ErrorReport[] {
    return [...this.errors];
  }
}
