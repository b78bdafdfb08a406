// What the kernel needs from a store. The stores themselves have their own entry points, so that an application loads
// only the one that it uses.
export { StateStore } from './state-store.js';
export {
  MAX_SCANNED_ROWS,
  ROW_FORMAT,
  STATEMENT_TIMEOUT_MS,
  StoreBackend,
  type ScannedRow,
  type ScanPage,
  type ScanRequest,
  type StoreClaim,
} from './store-backend.js';
export { StoreError, type StoreOperation } from './store.error.js';
export {
  asStateObject,
  LINEAGE,
  RECORDS,
  REMINDERS,
  remindersOfColumn,
  type SavedReminder,
} from './state-columns.js';
export {
  MAX_BATCH_NAMES,
  WorkerStore,
  type ClaimRequest,
  type ClaimResult,
  type MarkRequest,
  type StoreOutcome,
  type StoreRefusal,
  type RemoveRequest,
  type SaveRequest,
  type StoredRegistration,
  type StoredWorker,
  type WorkerRecord,
  type WriteResult,
} from './worker-store.js';
