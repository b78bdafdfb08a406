// Counts the crashes that an outbox message causes. Its sender can't, because it sees only a lost link, as do the senders
// of the messages behind it. A marker (crash-count.ts) costs a save, so a message gets one only if it has been in
// doubt (doubts.ts) since before its receiver's start.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import { countCrashes } from '../reminders/crash-count.js';
import { type RelayFields, type RelayParts, SUSPECTS } from './relay-fields.js';

/** A message that is skipped leaves its count behind. */
const MAX_SUSPECTS = 100;
/** The attempt that has raised the doubt had no marker. */
const ASSUMED = { crashes: 1, crashedIn: [] };

/** Returns the number of a message's crashes if its last attempt was one. Its next attempt then runs again. */
export function takeCrashes({ owner, fields }: RelayParts, id: string): number | undefined {
  const suspect = fields[SUSPECTS]?.get(id);
  const count = suspect?.isRunning && countCrashes(suspect, suspect.isRunning, owner.hosted.parts.services);
  if (!count) return undefined;
  fields[SUSPECTS]!.set(id, count);
  return count.crashes;
}

/** Called at a start. Drops the markers that this process has outlived, so that its later crash doesn't count. */
export function dropOwnMarkers({ owner, fields }: RelayParts): void {
  for (const [id, { isRunning, ...count }] of fields[SUSPECTS] ?? [])
    if (isRunning === owner.hosted.parts.services.process) fields[SUSPECTS]!.set(id, count);
}

/** Returns true if a message in doubt must not run yet, because another crash would lose state. */
export function mustWait({ state, fields }: RelayParts, id: string): boolean {
  return state.reminders.waitsAfter((fields[SUSPECTS]?.get(id) ?? ASSUMED).crashes);
}

/** Resolves once the marker is saved, or the worker has stopped. */
export function saveMarker({ owner, state, fields }: RelayParts, id: string): Promise<void> {
  const suspects = (fields[SUSPECTS] ??= new Map());
  const isRunning = owner.hosted.parts.services.process;
  keepLatest(suspects, id, { ...ASSUMED, ...suspects.get(id), isRunning }, MAX_SUSPECTS);
  owner.fields!.saveSoon();
  state.durable!.captureIfDue();
  return new Promise((resolve) => state.durable!.whenSaved(resolve));
}

/** Called when an attempt has ended without a crash. Returns true if that has changed the state. */
export function acquit(fields: RelayFields, id: string): boolean {
  if (!fields[SUSPECTS]?.delete(id)) return false;
  if (fields[SUSPECTS].size === 0) fields[SUSPECTS] = undefined;
  return true;
}
