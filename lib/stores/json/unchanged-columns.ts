// Leaves the columns that haven't changed out of a save. A node remembers a digest of each stored column, because the text would
// double a worker's memory.
import { createHash } from 'node:crypto';

export const STATE_COLUMNS = ['state', 'reminders', 'answers'] as const;
type Column = (typeof STATE_COLUMNS)[number];

/** Shorter columns are always written. Databases rewrite them with the rest of the row anyway. */
const MIN_DIGESTED_LENGTH = 1_000;

/** Identifies the text of a row's large columns. */
export type ColumnDigests = { readonly [C in Column]?: string };

/** Returns `undefined` if no column is large. */
export function digestsOf(columns: { readonly [C in Column]?: string | null | undefined }):
  | ColumnDigests
  | undefined {
  let digests: { [C in Column]?: string } | undefined;
  for (const column of STATE_COLUMNS) {
    const text = columns[column];
    if (text && text.length >= MIN_DIGESTED_LENGTH)
      (digests ??= {})[column] = createHash('sha256').update(text).digest('base64');
  }
  return digests;
}

/** Returns the columns that have the same digest in both. */
export function unchangedColumns(
  stored: ColumnDigests | undefined,
  next: ColumnDigests | undefined,
): readonly Column[] {
  return stored && next
    ? STATE_COLUMNS.filter((column) => next[column] !== undefined && next[column] === stored[column])
    : [];
}
