// Classifies MongoDB errors.
import { messageOf } from '../../common/errors/thrown.js';
import { RejectedRowError } from '../backend/rejected-row.error.js';

export const ERROR_CODES = {
  UNAUTHORIZED: 13,
  NO_COLLECTION: 26,
  TIME_LIMIT: 50,
  IMMUTABLE_FIELD: 66,
  WRITE_CONFLICT: 112,
  NOT_IN_STABLE_API: 323,
  TOO_LARGE_FOR_CACHE: 388,
  DUPLICATE_KEY: 11_000,
} as const;

/**
 * The errors that a single document can cause: an invalid value, a failed validator, a value that an index can't hold (parallel
 * arrays, an array in a hashed index, an invalid location or language, too many keys), and a document or transaction that is too
 * large.
 */
const REJECTED_CODES: ReadonlySet<unknown> = new Set([
  2, 121, 171, 201, 257, 388, 10_334, 11_000, 13_026, 13_027, 13_068, 16_746, 16_755, 16_766, 16_804, 17_261,
  17_262, 17_419, 17_420,
]);

/** A transaction timed out on a collection that is being altered, found its snapshot outdated, or was aborted while this node stalled. */
const ABORTED_CODES: ReadonlySet<unknown> = new Set([24, 246, 251]);

/** The error of one statement in a write command. The driver returns it instead of throwing it. */
export interface StatementFailure {
  readonly index: number;
  readonly code: number;
  readonly errmsg: string;
  /** The fields of a violated unique index. */
  readonly keyPattern?: { readonly _id?: unknown };
}

export class WriteError extends Error {
  readonly code: number;

  constructor(readonly failure: StatementFailure) {
    super(failure.errmsg);
    this.code = failure.code;
  }
}

/** Thrown if a write outside a transaction has waited too long, probably for a document that a transaction has changed. */
export class BlockedWriteError extends Error {
  constructor(cause: unknown) {
    super('a write is waiting for another transaction, or for a majority of the replica set', { cause });
  }
}

/** Replaces a write conflict, whose message tells the reader to retry. */
export class LockedRowError extends Error {
  readonly code = ERROR_CODES.WRITE_CONFLICT;

  constructor(cause: unknown) {
    super('another transaction has locked its row', { cause });
  }
}

/** Replaces the errors of a transaction that the server rolled back because its changes filled the cache. */
export class CacheFullError extends Error {
  readonly code: unknown;

  constructor(cause: unknown) {
    super(
      "its transaction doesn't fit in the server's cache. Change fewer entries at once, or raise wiredTigerCacheSizeGB",
      { cause },
    );
    this.code = codeOf(cause);
  }
}

/** The server usually reports a full cache as a write conflict, which only the message tells from a locked document. */
export function isCacheFull(error: unknown): boolean {
  const code = codeOf(error);
  return (
    code === ERROR_CODES.TOO_LARGE_FOR_CACHE ||
    (code === ERROR_CODES.WRITE_CONFLICT && messageOf(error).includes('oldest pinned transaction'))
  );
}

export function codeOf(error: unknown): unknown {
  return (error as { readonly code?: unknown } | undefined)?.code;
}

/** True if the client's first attempt to connect has failed. The driver then fails every command until `connect()` is called. */
export function isStuck(error: unknown): boolean {
  return (error as Partial<Error> | undefined)?.name === 'MongoTopologyClosedError';
}

/** True if an insert failed because another node has inserted the same name. */
export function isInsertRace({ code, keyPattern }: StatementFailure): boolean {
  return code === ERROR_CODES.DUPLICATE_KEY && keyPattern?._id !== undefined;
}

/** True if the command conflicted with another transaction, so a retry may succeed. */
export function isConflict(error: unknown): boolean {
  const code = codeOf(error);
  return code === ERROR_CODES.WRITE_CONFLICT || ABORTED_CODES.has(code) || error instanceof BlockedWriteError;
}

/** True if a single document can cause this error, so the command might succeed without that document. */
export function isRowError(error: unknown): boolean {
  const code = codeOf(error);
  return code === ERROR_CODES.WRITE_CONFLICT || REJECTED_CODES.has(code) || error instanceof RejectedRowError;
}
