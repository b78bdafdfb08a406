// Decides what the MySQL store does with a request, given the row that it has locked. MySQL can't change a batch of rows and report
// each outcome in one statement, so the claim rules run in this process.
import { grantsClaim, grantsRemoval, grantsSave } from '../backend/claim-rules.js';
import {
  checksEntry,
  RowFormat,
  type EntryChanges,
  type FullRow,
  type RowClaim,
  type RowMark,
  type RowRemoval,
  type RowResult,
  type RowSave,
} from '../backend/store-backend.js';
import { NO_ENTRIES } from '../json/readable-entries.js';

export interface SelectedRow extends FullRow {
  /** True if the select has looked for an entry of this row, and found it. */
  readonly hasEntry: boolean;
}

export interface RowChange {
  /** A `save` is an update that also sets `saved_at`. */
  readonly kind: 'insert' | 'update' | 'save' | 'delete';
  readonly name: string;
  /** The values to write, by column name. A column whose value is `undefined` stays unchanged. */
  readonly columns: Readonly<Record<string, string | number | Date | null | undefined>>;
  /** For a `delete`, set if the row has entries. */
  readonly entries?: EntryChanges | undefined;
}

/** A request's result, which only holds once `change` is committed. */
export interface Decision {
  readonly result: RowResult;
  readonly change?: RowChange;
  /** Applied first if `change` may leave the row as it is. MySQL skips such an update, and the commit then wouldn't wait for a replica. */
  readonly detour?: RowChange | undefined;
}

const DONE: RowResult = { isDone: true };

export function decideClaim(request: RowClaim, row: FullRow | undefined): Decision {
  const { name, fence, node, insert } = request;
  if (!row && insert) {
    const { registration, type, args, groups } = insert;
    const columns = { registration, type, args, groups, fence, node, revision: 0, format: RowFormat.plain };
    return { result: { isDone: true, row: { ...columns, name } }, change: { kind: 'insert', name, columns } };
  }
  if (!row || !grantsClaim(row, request)) return refusal(row);
  const { state, reminders, answers, isMarked } = row;
  return {
    result: { isDone: true, row: { ...row, fence, node }, state, reminders, answers, isMarked },
    change: { kind: 'update', name, columns: { fence, node } },
    detour: row.fence === fence ? detourOf(row) : undefined,
  };
}

export function decideSave(request: RowSave, row: SelectedRow | undefined): Decision {
  if (!row || !grantsSave(row, request) || (checksEntry(request) && !row.hasEntry)) return refusal(row);
  const { name, revision, state, reminders, dueAt, answers, groups, entries } = request;
  const columns = { revision, state, reminders, due_at: dueAt, answers, groups, format: entries?.format };
  return { result: DONE, change: { kind: 'save', name, columns, entries } };
}

export function decideMark(request: RowMark, row: FullRow | undefined): Decision {
  if (!row || !grantsRemoval(row, request)) return refusal(row);
  const { name, fence } = row;
  const change = { kind: 'update', name, columns: { fence, answers: request.answers } } as const;
  return { result: DONE, change, detour: detourOf(row) };
}

export function decideRemoval(request: RowRemoval, row: FullRow | undefined): Decision {
  if (!row || !grantsRemoval(row, request)) return refusal(row);
  // The foreign key would delete the entries too, but a schema tool may have dropped it.
  const entries = row.format === RowFormat.plain ? undefined : NO_ENTRIES;
  return { result: DONE, change: { kind: 'delete', name: row.name, columns: {}, entries } };
}

function detourOf({ name, fence }: FullRow): RowChange {
  return { kind: 'update', name, columns: { fence: fence + 1 } };
}

function refusal(row: FullRow | undefined): Decision {
  return { result: { isDone: false, row } };
}
