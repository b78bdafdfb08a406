// The interface that each database implements. `WorkerStore` builds on it with the parts that they all share:
// JSON conversion, deadlines, batching, and error handling.
import { withProperties } from '../common/collections/with-properties.js';
import { StateStore } from './state-store.js';

/**
 * An activation's exclusive right to write its worker's row. Two nodes can generate the same fencing token,
 * so a claim also includes the node.
 */
export interface StoreClaim {
  readonly fence: number;
  readonly node: string;
}

/**
 * The columns that describe a registration. Only `groups` changes after the insert. `args` and `groups` are
 * JSON.
 */
export interface RegistrationColumns {
  readonly registration: string;
  readonly type: string;
  readonly args: string | null;
  readonly groups: string;
}

/** A stored row, without its state. `fence` and `node` identify the last activation to claim it. */
export interface StoreRow extends RegistrationColumns, StoreClaim {
  readonly name: string;
  /** The state's revision, or 0 if no state has been saved yet. */
  readonly revision: number;
  /** The row's format version. It exceeds `ROW_FORMAT` if a newer release wrote the row. */
  readonly format: number;
}

/**
 * A request to claim a row for an activation. It's refused if another activation has a claim with an equal or
 * higher fencing token.
 */
export interface RowClaim extends StoreClaim {
  readonly name: string;
  /** If set, the claim is refused unless the row has this registration ID. */
  readonly registration?: string | undefined;
  /** If set, the claim is refused if the row has a saved state and was last claimed by a different node. */
  readonly ifNode?: string | undefined;
  /** The row to insert if none exists for the name. */
  readonly insert?: RegistrationColumns | undefined;
}

/**
 * A request to delete a row. It's refused unless the requesting activation still holds the claim on the row.
 */
export interface RowRemoval extends StoreClaim {
  readonly name: string;
  /** If set, the removal is also refused if the row has another revision. */
  readonly ifRevision?: number | undefined;
}

/** A request to replace only the answers column. It's refused if the row has a different claim or revision. */
export interface RowMark extends RowRemoval {
  readonly ifRevision: number;
  readonly answers: string;
}

/** A row with the columns of its state. `state` is null unless it was requested. */
export interface FullRow extends StoreRow, Pick<StateColumns, 'reminders' | 'answers'> {
  readonly state: string | null;
}

/** A request for the next page of the rows whose names start with `prefix`. */
export interface ScanRequest {
  readonly prefix: string;
  /** If set, only rows of this worker type match. */
  readonly type?: string | undefined;
  /** The cursor of the previous page. */
  readonly cursor?: string | undefined;
  /** The maximum number of rows to return, from 1 to `MAX_SCANNED_ROWS`. */
  readonly limit: number;
}

export type ScannedRow = Pick<StoreRow, 'name' | 'type'>;

export interface ScanPage {
  /** May be short or empty before the end. */
  readonly rows: readonly ScannedRow[];
  /** `undefined` on the last page. */
  readonly cursor: string | undefined;
}

/** Roughly how many rows one statement of a scan examines. That many block Redis or SQLite for a few milliseconds. */
export const MAX_SCANNED_ROWS = 1_000;

/** The columns that store a worker's state. */
export interface StateColumns {
  readonly state: string;
  readonly reminders: string | null;
  /** When the next reminder is due. */
  readonly dueAt: Date | null;
  /** A JSON object with the worker's call records. */
  readonly answers: string | null;
}

/** A request to save a worker's state. It's refused if the row has a different claim or a higher revision. */
export interface RowSave extends RowRemoval, StateColumns {
  readonly revision: number;
  /** The new groups as JSON. If omitted, the stored groups are unchanged. */
  readonly groups?: string | undefined;
}

export interface RowResult {
  readonly isDone: boolean;
  /** True if the request was skipped because another transaction has locked the row. */
  readonly isLocked?: boolean;
  /**
   * The worker's row. After a successful claim, it's the updated row. After a refused request, it's the
   * conflicting row, if any.
   */
  readonly row?: StoreRow | undefined;
  /** The saved state, if any. Only returned by a claim. */
  readonly state?: string | null | undefined;
  /** The saved reminders, if any. Only returned by a claim. */
  readonly reminders?: string | null | undefined;
  /** The saved call records, if any. Only returned by a claim. */
  readonly answers?: string | null | undefined;
}

/**
 * The current row format version. A node never claims or changes a row with a newer format, because it could
 * misread it. Adding a column doesn't need a new format, because nodes leave unknown columns alone.
 */
export const ROW_FORMAT = 1;

/** How long a node waits for the database to reply to one statement. */
export const STATEMENT_TIMEOUT_MS = 5_000;

/**
 * The base class for database adapters, which store one row per cluster and worker name.
 *
 * A batch never contains the same name twice. Each request in it is granted or refused independently, and
 * results are returned in request order. All requests are idempotent.
 */
export abstract class StoreBackend extends StateStore {
  /** The name of the database for error messages. */
  abstract readonly database: string;
  /** True if `scan` returns rows in name order, and accepts any name as its cursor. */
  readonly scansInOrder: boolean = true;

  abstract claim(cluster: string, requests: readonly RowClaim[]): Promise<RowResult[]>;
  abstract save(cluster: string, requests: readonly RowSave[]): Promise<RowResult[]>;
  abstract remove(cluster: string, requests: readonly RowRemoval[]): Promise<RowResult[]>;
  abstract find(cluster: string, names: readonly string[]): Promise<Array<StoreRow | undefined>>;
  /** Returns a page of the names that have a reminder due at or before `at`, earliest first. */
  abstract due(cluster: string, at: Date, skip: number, limit: number): Promise<string[]>;
  /** Returns a page of a scan. A complete scan includes every matching row that exists throughout it, at least once. */
  abstract scan(cluster: string, request: ScanRequest): Promise<ScanPage>;
  /** Reads rows without claiming them. */
  abstract read(
    cluster: string,
    names: readonly string[],
    withState: boolean,
  ): Promise<Array<FullRow | undefined>>;
  abstract mark(cluster: string, requests: readonly RowMark[]): Promise<RowResult[]>;

  /** True if the error came from a conflicting transaction, so a retry in a few milliseconds may succeed. */
  isBusy(_error: unknown): boolean {
    return false;
  }

  /** True if the database rejected a statement because of one of its rows, so that other rows would succeed. */
  isRowError(_error: unknown): boolean {
    return false;
  }

  /** Called when the node stops waiting for a statement, which may still be running. */
  statementTimedOut(): void {}

  /** Returns warnings about client or server settings that put state at risk. Called once the store has replied. */
  async warnings(_cluster: string): Promise<string[]> {
    return [];
  }
}

/** Converts a row's integer columns to numbers, because database clients return large integers as strings. */
export function withNumbers<R extends StoreRow>(row: R): R {
  const [fence, revision, format] = [Number(row.fence), Number(row.revision), Number(row.format)];
  return withProperties(row, { fence, revision, format }) as R;
}
