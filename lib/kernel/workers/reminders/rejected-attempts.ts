// Remembers the attempts of reminders and tasks whose save the store has rejected. Their activation can't save a failure
// anymore, so the next one does. Without its backoff, every restart would repeat their side effects.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

const MAX_ATTEMPTS = 10_000;

/** Called for each unsaved attempt of an activation that has stopped. */
export function attemptUnsaved({ name, hosted, durable }: OwningActivation, id: string): void {
  if (durable?.rejection === undefined) return;
  keepLatest((hosted.rejectedAttempts ??= new Map()), `${name}\n${id}`, durable.rejection, MAX_ATTEMPTS);
}

/** Returns the store's reason if it has rejected this attempt, and forgets it. */
export function takeRejection({ name, hosted }: OwningActivation, id: string): string | undefined {
  const reason = hosted.rejectedAttempts?.get(`${name}\n${id}`);
  hosted.rejectedAttempts?.delete(`${name}\n${id}`);
  return reason;
}
