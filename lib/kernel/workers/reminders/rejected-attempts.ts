// Counts how often the store has rejected the same change of a reminder or a task. The rejected activation can't save a failure,
// so the next one does. Without its backoff, every restart would repeat the side effects.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

const MAX_RECORDS = 10_000;
/** The failure's reason. It's saved, so it omits the database's message, which can quote the rejected data. */
export const REJECTED = "the database keeps rejecting its changes; see the node's log";

/**
 * Called for each unsaved change of an activation that has stopped.
 *
 * @param id identifies a task, or an occurrence of a reminder
 * @param change identifies a task's change across its runs
 */
export function countIfRejected({ name, hosted, durable }: OwningActivation, id: string, change = ''): void {
  if (!durable?.isInvalid) return;
  const key = `${name}\n${id}`;
  const { earlier, latest = new Map<string, number>() } = hosted.rejections?.get(key) ?? {};
  latest.set(change, (earlier?.get(change) ?? 0) + 1);
  keepLatest((hosted.rejections ??= new Map()), key, { earlier, latest }, MAX_RECORDS);
}

/**
 * Returns how often in a row a change has failed, or 0 if none has since the last call. Its first rejection doesn't count,
 * because a save can also include other code's changes.
 */
export function takeFailures({ name, hosted: { rejections } }: OwningActivation, id: string): number {
  const latest = rejections?.get(`${name}\n${id}`)?.latest;
  if (!latest) return 0;
  rejections.set(`${name}\n${id}`, { earlier: latest });
  return Math.max(...latest.values()) - 1;
}
