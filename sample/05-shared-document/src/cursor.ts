/** A Yjs relative position, which stays with its character while the text changes. */
interface Position {
  /** The name of the shared text. */
  readonly tname: '';
  /** The character, or `null` at the end of the text. */
  readonly item: { readonly client: number; readonly clock: number } | null;
}

/** A selection, or `null` until its owner has placed the cursor. */
export type Cursor = { readonly anchor: Position; readonly head: Position } | null;

/** Rebuilds a cursor that a browser has sent, so that a malformed one can't break other people's pages. */
export function parseCursor(data: unknown): Cursor {
  const cursor = data as Cursor;
  return cursor ? { anchor: parsePosition(cursor.anchor), head: parsePosition(cursor.head) } : null;
}

function parsePosition({ item }: Position): Position {
  return { tname: '', item: item ? { client: item.client >>> 0, clock: item.clock >>> 0 } : null };
}
