// The rules for whether a request may change a row. The memory, SQLite, and MySQL stores call these functions. The
// PostgreSQL statements, the MongoDB filters, and the Redis script implement the same rules, so keep them in sync.
import {
  MAX_ROW_FORMAT,
  RowFormat,
  type StoreClaim,
  type StoreRow,
  type RowClaim,
  type RowRemoval,
  type RowSave,
} from './store-backend.js';

export function grantsClaim(row: StoreRow, request: RowClaim): boolean {
  const { ifNode = row.node } = request;
  return (
    row.format <= MAX_ROW_FORMAT &&
    (request.registration === undefined || request.registration === row.registration) &&
    (isSameClaim(row, request) || (row.fence < request.fence && (row.node === ifNode || row.revision === 0)))
  );
}

/** A save without `entries` can't replace a row that has some, because it would leave them behind. */
export function grantsSave(row: StoreRow, request: RowSave): boolean {
  return (
    grantsRemoval(row, request) &&
    row.revision <= request.revision &&
    (request.entries !== undefined || row.format === RowFormat.plain)
  );
}

/** The same rule applies to a `RowMark` and an `EntryPageRequest`. */
export function grantsRemoval(row: StoreRow, request: RowRemoval): boolean {
  const { ifRevision = row.revision } = request;
  return row.format <= MAX_ROW_FORMAT && isSameClaim(row, request) && ifRevision === row.revision;
}

function isSameClaim(one: StoreClaim, other: StoreClaim): boolean {
  return one.fence === other.fence && one.node === other.node;
}
