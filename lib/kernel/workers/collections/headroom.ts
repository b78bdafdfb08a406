// By how much a saved state may exceed `maxPayloadBytes`. Journals get less than a start, so that they can't prevent one, and a start
// leaves room for the swarm's records.

/** For the swarm's records. Without it, a full worker couldn't save a backoff, a crash count, or its ending. A frame has room for it. */
export const HEADROOM_BYTES = 1024 * 1024;

/** For a start, because a deploy can add a field to a full worker. */
export const START_HEADROOM_BYTES = HEADROOM_BYTES * 0.75;

/**
 * For journals, because the state can fill up while a step is running. The application may have to delete this much before it can write again.
 *
 * @param isUndoing true for compensations, which must still begin after their task has used up its share
 */
export function journalHeadroomOf(maxPayloadBytes: number, isUndoing: boolean): number {
  return Math.floor(Math.min(maxPayloadBytes / 8, HEADROOM_BYTES / 2) * (isUndoing ? 1.25 : 1));
}
