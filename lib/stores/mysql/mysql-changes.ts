// Decides what the MySQL store does with a request, given the row that it has locked. MySQL can't change a batch of rows and report
// each outcome in one statement, so the claim rules run in this process.
import { grantsClaim, grantsRemoval, grantsSave } from '../backend/claim-rules.js';
import {
  RowFormat,
  type EntryChanges,
  type FullRow,
  type RowClaim,
  type RowMark,
  type RowRemoval,
  type RowResult,
  type RowSave,
} from '../backend/store-backend.js';

export interface RowChange {
  /** A `save` is an update that also sets `saved_at`. */
  readonly kind: 'insert' | 'update' | 'save' | 'delete';
  readonly name: string;
  /** The values to write, by column name. A column whose value is `undefined` stays unchanged. */
  readonly columns: Readonly<Record<string, string | number | Date | null | undefined>>;
  readonly entries?: EntryChanges | undefined;
}

/** A request's result, which only holds once `change` is committed. */
export interface Decision {
  readonly result: RowResult;
  readonly change?: RowChange;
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
  const { state, reminders, answers } = row;
  return {
    result: { isDone: true, row: { ...row, fence, node }, state, reminders, answers },
    change: { kind: 'update', name, columns: { fence, node } },
  };
}

export function decideSave(request: RowSave, row: FullRow | undefined): Decision {
  if (!row || !grantsSave(row, request)) return refusal(row);
  const { name, revision, state, reminders, dueAt, answers, groups, entries } = request;
  const columns = { revision, state, reminders, due_at: dueAt, answers, groups, format: entries?.format };
  return { result: DONE, change: { kind: 'save', name, columns, entries } };
}

export function decideMark(request: RowMark, row: FullRow | undefined): Decision {
  if (!row || !grantsRemoval(row, request)) return refusal(row);
  return { result: DONE, change: { kind: 'update', name: row.name, columns: { answers: request.answers } } };
}

export function decideRemoval(request: RowRemoval, row: FullRow | undefined): Decision {
  if (!row || !grantsRemoval(row, request)) return refusal(row);
  return { result: DONE, change: { kind: 'delete', name: row.name, columns: {} } };
}

function refusal(row: FullRow | undefined): Decision {
  return { result: { isDone: false, row } };
}
