// Counts how often the store has rejected the changes of a reminder or a task. The rejected activation can't save a failure,
// so the next one does. Without its backoff, every restart would repeat the side effects.
//
// A save can also include other code's changes, so a rejection only makes its reminders and operations suspects. A suspect's
// changes are then saved alone, and only the rejection of such a save is its failure: its message waits for earlier saves
// (`awaitsEarlierSaves`), and later messages wait for its own (`soleAuthorOf`). A step's changes include those of its
// calls to its own worker.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { Rejections } from '../handlers/hosted-type.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import type { Message } from '../mailbox/message.js';

const MAX_RECORDS = 10_000;
/** The failure's reason. It's saved, so it omits the database's message, which can quote the rejected data. */
export const REJECTED = "the database keeps rejecting its changes; see the node's log";

/** @param id identifies a task, or an occurrence of a reminder */
export function rejectionsOf({ name, hosted }: OwningActivation, id: string): Rejections | undefined {
  return hosted.rejections?.get(`${name}\n${id}`);
}

/** Returns the ID if the store has rejected a save that included a change of this operation. */
export function ifSuspect(owner: OwningActivation, id: string, operation = ''): string | undefined {
  return rejectionsOf(owner, id)?.failures.has(operation) ? id : undefined;
}

/** Saves the changes that precede a suspect's message, including those of timers. Returns true if it must wait for that. */
export function awaitsEarlierSaves(owner: OwningActivation, next: Message): boolean {
  if (!(next.author ? ifSuspect(owner, ...next.author) : next.turn?.suspectId)) return false;
  const durable = owner.durable!;
  owner.fields!.saveSoon();
  durable.captureIfDue();
  if (!next.hasWaited) durable.blockUntilSaved(owner);
  next.hasWaited = true;
  return durable.blocker !== undefined;
}

/** Returns a running suspect's ID if the next save would have only its changes. Pass that to `blockUntilSaved()`. */
export function soleAuthorOf({ durable, mailbox }: OwningActivation, id?: string): string | undefined {
  if (id === undefined || mailbox.runningHandlers > 1) return undefined;
  return durable!.hasNothingToSave || durable!.blocker?.soleAuthor === id ? id : undefined;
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
