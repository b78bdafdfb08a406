// Counts how often the store has rejected the changes of a reminder or a task. The rejected activation can't save a failure,
// so the next one does. Without its backoff, every restart would repeat the side effects.
//
// A save can also include other code's changes, so a rejection only makes its reminders and operations suspects. A suspect's
// changes are then saved alone, and only the rejection of such a save is its failure.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { Rejections } from '../handlers/hosted-type.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

const MAX_RECORDS = 10_000;
/** The failure's reason. It's saved, so it omits the database's message, which can quote the rejected data. */
export const REJECTED = "the database keeps rejecting its changes; see the node's log";

/** @param id identifies a task, or an occurrence of a reminder */
export function rejectionsOf({ name, hosted }: OwningActivation, id: string): Rejections | undefined {
  return hosted.rejections?.get(`${name}\n${id}`);
}

/** Called for each unsaved change of an activation that has stopped. */
export function countIfRejected(owner: OwningActivation, id: string, operation = ''): void {
  const { name, hosted, durable } = owner;
  if (!durable?.isInvalid) return;
  const record: Rejections = rejectionsOf(owner, id) ?? { failures: new Map(), blamed: new Set() };
  if (!record.failures.has(operation)) record.failures.set(operation, 0);
  if (durable.blocker?.soleAuthor === id) record.blamed.add(operation);
  keepLatest((hosted.rejections ??= new Map()), `${name}\n${id}`, record, MAX_RECORDS);
}

/** Returns how often a change has failed, or 0 if none has since the last call. */
export function takeFailures(owner: OwningActivation, id: string): number {
  const record = rejectionsOf(owner, id);
  if (!record) return 0;
  const { failures, blamed } = record;
  let most = 0;
  for (const operation of blamed) {
    const count = failures.get(operation)! + 1;
    failures.set(operation, count);
    most = Math.max(most, count);
  }
  blamed.clear();
  return most;
}
