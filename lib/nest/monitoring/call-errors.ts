// Classifies the errors that calls end with, and remembers the latest failures.
import { groupBy } from '../../common/collections/group-by.js';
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
import { withoutIds } from '../../common/errors/without-ids.js';
import type { ErrorReport } from './activity-report.js';

const CODE_CHARS = 64;
const MAX_KINDS = 20;
/** More than `MAX_KINDS`, so that several workers with the same error can each show it on their page. */
const MAX_ENTRIES = 40;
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

/** Returns a key that is equal for one handler's errors that differ only in their worker and in IDs. */
export function errorKindOf({
  name,
  type,
  pattern,
  code,
  message,
}: Omit<ErrorReport, 'at' | 'count'>): string {
  return JSON.stringify([type, pattern, code, withoutIds(message, name)]);
}

interface Entry {
  readonly kind: string;
  report: ErrorReport;
}

/**
 * The latest failures, with one entry for each worker and kind. Neither one failing worker nor one error in many workers
 * evicts the others.
 */
export class LatestErrors {
  /** Newest first. */
  private entries: Entry[] = [];

  add(failure: Omit<ErrorReport, 'count' | 'message'>, error: Error): void {
    const { entries } = this;
    const latest = { ...failure, message: messageOf(error) };
    const kind = errorKindOf(latest);
    const own = entries.filter(({ report }) => report.name === failure.name);
    const earlier = own.find((one) => one.kind === kind);
    const replaced = earlier ?? own[MAX_ERRORS_PER_WORKER - 1];
    if (replaced) entries.splice(entries.indexOf(replaced), 1);
    entries.unshift({
      kind,
      report: { ...earlier?.report, ...latest, count: (earlier?.report.count ?? 0) + 1 },
    });
    if (!earlier) this.trim();
  }

  list(): ErrorReport[] {
    return this.entries.map(({ report }) => report);
  }

  /** Drops the oldest kind if there are too many, or else merges the oldest entry that has a newer one of its kind. */
  private trim(): void {
    const { entries } = this;
    const kinds = groupBy(entries, ({ kind }) => kind);
    if (kinds.size > MAX_KINDS) {
      const oldest = [...kinds.keys()].at(-1);
      this.entries = entries.filter(({ kind }) => kind !== oldest);
    } else if (entries.length > MAX_ENTRIES) {
      const index = entries.findLastIndex((one) => kinds.get(one.kind)![0] !== one);
      const { kind, report } = entries.splice(index, 1)[0]!;
      const [newest] = kinds.get(kind)!;
      const othersCount = (newest.report.othersCount ?? 0) + (report.othersCount ?? 0) + report.count;
      newest.report = { ...newest.report, othersCount };
    }
  }
}
