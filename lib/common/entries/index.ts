export { EntryLog, type SavedEntries } from './entry-log.js';
export { changesOf, type Entry, type EntryChanges, forEachEntry, recordBytesOf } from './entry-records.js';
export { freeze } from './freeze.js';
export {
  type CollectionKind,
  COLLECTIONS,
  type CollectionsSummary,
  extraTimeMs,
  JOURNALS,
  KEYS,
  RECORDS,
  summaryOf,
} from './head.js';
export { plainFormOf, toPlainForm, withKeys } from './plain-form.js';
export { deltaOf, fullStateOf, hasEntries, headOf, type SentState, splitEntries } from './sent-state.js';
