import type { DueRequest, DueRow } from './store-backend.js';

/**
 * Returns a page of due workers from two simple queries, for a database that may read all rows with the previous row's due time if one
 * query has to compare both columns.
 *
 * @param readTies returns a page of the rows with the same due time as `after` and a higher name
 * @param readLater returns up to `count` rows with a later due time than `after`, if there is one
 */
export async function duePageOf(
  { after, limit }: DueRequest,
  readTies: (after: DueRow) => Promise<DueRow[]>,
  readLater: (count: number) => Promise<DueRow[]>,
): Promise<DueRow[]> {
  const ties = after ? await readTies(after) : [];
  return ties.length < limit ? [...ties, ...(await readLater(limit - ties.length))] : ties;
}
