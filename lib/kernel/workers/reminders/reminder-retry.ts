// Decides when to retry a reminder whose handler threw or was interrupted by a crash.
//
// A crash is counted by the `isRunning` marker that it leaves (crash-count.ts). Saving the marker costs an extra
// write, so only reminders that may already have caused a crash get one.
import { backoffMs } from '../../../common/runtime/backoff.js';
import type { SavedReminder } from '../../../stores/index.js';
import type { CrashCount } from './crash-count.js';

/** Backoff after the first failure. It doubles with each additional failure. */
const RETRY_MS = 1_000;
const RETRY_MAX_MS = 5 * 60_000;
/**
 * Average backoff before retrying a reminder after a crash. The backoff has jitter, so that the reminder that
 * caused the crash is retried at a different time than the others in its process.
 */
const CRASH_RETRY_MS = 5_000;
/**
 * The number of consecutive crashes after which a reminder is quarantined: it's then retried only every
 * `QUARANTINE_MS`.
 */
export const MAX_CRASHES = 3;
export const QUARANTINE_MS = 60 * 60_000;
/** Maximum length of an error's message in an event. */
export const MAX_REASON_CHARS = 300;

/**
 * The jitter only shortens the backoff, so that a test knows by when a retry has run.
 *
 * @param earlierAttempts the number of unsuccessful attempts before the one that has just failed
 * @param random a number from 0 to 1
 */
export function failureBackoffMs(earlierAttempts: number, random: number): number {
  return backoffMs(RETRY_MS, earlierAttempts, RETRY_MAX_MS) * (1 - random / 2);
}

/** Returns the time until a stuck task is replayed. */
export function stuckBackoffMs(random: number): number {
  return RETRY_MAX_MS * (1 - random / 2);
}

/** @param random a number from 0 to 1, used for jitter */
export function crashBackoffMs(crashes: number, random: number): number {
  return crashes >= MAX_CRASHES ? QUARANTINE_MS : CRASH_RETRY_MS * (0.5 + random);
}

/** Returns the longest backoff that can follow these unsuccessful attempts. */
export function longestBackoffMs(failures: number, crashes: number): number {
  return Math.max(
    failures > 0 ? failureBackoffMs(failures - 1, 0) : 0,
    crashes > 0 ? crashBackoffMs(crashes, 1) : 0,
  );
}

export function quarantineReason(crashes: number | undefined): string {
  return `it was interrupted by ${crashes} crashes in a row, and is now retried once an hour`;
}

/** Returns the number of unsuccessful attempts to run the reminder's current occurrence. */
export function attemptsOf({ failures, crashes = 0 }: SavedReminder): number {
  return failures + crashes;
}

export function isQuarantined({ crashes = 0 }: SavedReminder): boolean {
  return crashes >= MAX_CRASHES;
}

/** Returns the reminder rescheduled with backoff after its handler threw. */
export function afterFailure(reminder: SavedReminder, now: number, random: number): SavedReminder {
  const { crashes: _, crashedIn: __, ...rest } = reminder;
  const attempts = attemptsOf(reminder);
  return postponed({ ...rest, failures: attempts + 1 }, now + failureBackoffMs(attempts, random));
}

/**
 * Returns the reminder rescheduled after a crash.
 *
 * @param random a number from 0 to 1, used for jitter
 */
export function afterCrash(
  reminder: SavedReminder,
  count: CrashCount,
  now: number,
  random: number,
): SavedReminder {
  return postponed({ ...withoutMarker(reminder), ...count }, now + crashBackoffMs(count.crashes, random));
}

/**
 * Returns a copy of the reminder with the `isRunning` marker. A reminder's first attempt has no marker, so
 * when a reminder is first marked, it's assumed to have crashed once already.
 */
export function withMarker(reminder: SavedReminder, process: string): SavedReminder {
  return { ...reminder, crashes: reminder.crashes ?? 1, isRunning: process };
}

export function withoutMarker(reminder: SavedReminder): SavedReminder {
  const { isRunning, ...rest } = reminder;
  return isRunning ? rest : reminder;
}

/** Returns the same occurrence of the reminder with another due time. */
export function postponed(reminder: SavedReminder, until: number): SavedReminder {
  const { occurrence = reminder.due } = reminder;
  return { ...reminder, occurrence, due: new Date(Math.ceil(until)) };
}
