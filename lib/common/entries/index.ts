export { EntryLog, type SavedEntries } from './entry-log.js';
export { changesOf, type Entry, type EntryChanges } from './entry-records.js';
export { COLLECTIONS, type CollectionsSummary, extraTimeMs, KEYS, RECORDS, summaryOf } from './head.js';
