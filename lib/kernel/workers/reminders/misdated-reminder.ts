// Finds due times that a wrong clock has set. A repeating reminder and a retry can only be so far away, whatever clock
// has scheduled them. A correction keeps the reminder's `occurrence`, so no message ID is used twice.
import { Schedule, scheduleProblem } from '../../../common/runtime/cron-schedule.js';
import type { SavedReminder } from '../../../stores/index.js';
import { longestBackoffMs, postponed } from './reminder-retry.js';
import { occurrenceOf } from './reminder-time.js';

/** The share of an interval by which clocks may differ before that shifts a schedule. */
const TOLERANCE = 0.01;
/** A cron reminder that is due this soon isn't worth parsing its expression for. */
const SOON_MS = 2_000;

/** Returns the reminder with an earlier due time if it's further away than it can be. Otherwise, returns it as it is. */
export function correctedReminder(reminder: SavedReminder, now: number): SavedReminder {
  const due = reminder.due.getTime();
  const latest = due > now ? latestDueOf(reminder, due, Math.ceil(now)) : due;
  return latest < due ? postponed(reminder, latest) : reminder;
}

function latestDueOf(reminder: SavedReminder, due: number, now: number): number {
  const { failures, crashes = 0, everyMs, hasRun, cron, timeZone } = reminder;
  if (failures + crashes > 0) return now + longestBackoffMs(failures, crashes);
  if (everyMs !== undefined && hasRun) {
    // Skipping whole intervals keeps the schedule's phase, but would repeat a run after a small difference.
    if (due - now <= 2 * everyMs) return now + Math.ceil(everyMs * (1 + TOLERANCE));
    return now + ((occurrenceOf(reminder) - now) % everyMs || everyMs);
  }
  if (cron === undefined || due - now <= SOON_MS || scheduleProblem(cron, timeZone, now) !== undefined)
    return due;
  const schedule = new Schedule(cron, timeZone);
  const next = schedule.after(now) ?? due;
  // The next time may be one that has just run on a clock that is slightly ahead.
  return next < due && (schedule.after(next) ?? due) < due ? next : due;
}
