import { types } from 'node:util';
import { describeValue } from '../../../common/errors/describe-value.js';
import { Schedule, scheduleProblem } from '../../../common/runtime/cron-schedule.js';
import type { SavedReminder } from '../../../stores/index.js';
import type { ReminderSchedule, ReminderTime } from '../api/reminder-time.interface.js';
import { assertOptions } from '../api/assert-options.js';

/** The latest allowed due time. Databases and ISO dates don't support years after 9999. */
export const LATEST_MS = Date.UTC(9999, 11, 31);
const INTERVAL_OPTIONS = ['everyMs', 'inMs', 'at', 'key'];
const CRON_OPTIONS = ['cron', 'timeZone', 'key'];

type Repetition = Pick<SavedReminder, 'everyMs' | 'cron' | 'timeZone'>;
/** The second argument of `remind`, before validation. */
type Options = Readonly<Partial<Record<string, unknown>>>;

/**
 * Validates the second argument of `remind`, and returns when the reminder is first due and how it repeats.
 *
 * @param now milliseconds since the Unix epoch
 * @throws RangeError
 */
export function timingOf(
  when: ReminderTime | ReminderSchedule,
  now: number,
): Repetition & { readonly due: Date } {
  const options: Options = when ?? {};
  const { inMs, at, key, everyMs, cron, timeZone } = options;
  if (key !== undefined && typeof key !== 'string')
    throw new RangeError(`a reminder's key must be a string, not ${String(key)}`);
  if (cron !== undefined) {
    assertOptions('a reminder with cron', CRON_OPTIONS, options);
    return cronTiming(cron, timeZone, now);
  }
  if (everyMs === undefined) return { due: dueTimeOf(inMs, at, now) };
  assertOptions('a reminder with everyMs', INTERVAL_OPTIONS, options);
  if (typeof everyMs !== 'number' || !(everyMs >= 1 && now + everyMs <= LATEST_MS))
    throw new RangeError(
      `everyMs must be at least 1, and small enough to be due before the year 10000, not ${describeValue(everyMs)}`,
    );
  const firstInMs = inMs === undefined && at === undefined ? everyMs : inMs;
  return { due: dueTimeOf(firstInMs, at, now), everyMs: Math.ceil(everyMs) };
}

/** Returns the scheduled time of a reminder's current occurrence, in milliseconds since the Unix epoch. */
export function occurrenceOf({ due, occurrence = due }: SavedReminder): number {
  return occurrence.getTime();
}

/** True if the reminder has the date or the schedule that `when` describes. `when` must already be validated. */
export function hasSameSchedule(reminder: SavedReminder, when: ReminderTime | ReminderSchedule): boolean {
  const { everyMs, cron, timeZone, at } = when as Repetition & { readonly at?: Date };
  if (cron !== undefined) return cron === reminder.cron && timeZone === reminder.timeZone;
  if (everyMs === undefined)
    return !reminder.everyMs && !reminder.cron && at?.getTime() === occurrenceOf(reminder);
  if (Math.ceil(everyMs) !== reminder.everyMs) return false;
  return at === undefined || (occurrenceOf(reminder) - at.getTime()) % reminder.everyMs === 0;
}

/** Returns the first occurrence after `now`, skipping any that were missed, or `undefined` if there is none. */
export function nextOccurrence(reminder: SavedReminder, now: number): SavedReminder | undefined {
  const { occurrence = reminder.due, crashes: _, crashedIn: __, timeouts: ___, ...rest } = reminder;
  const { everyMs, cron, timeZone } = reminder;
  const last = occurrence.getTime();
  const after = Math.max(last, Math.floor(now));
  let next: number | undefined;
  if (cron !== undefined) next = new Schedule(cron, timeZone).after(after);
  else if (everyMs !== undefined) next = after + everyMs - ((after - last) % everyMs);
  if (next === undefined || next > LATEST_MS) return undefined;
  return { ...rest, due: new Date(next), failures: 0, ...(everyMs !== undefined && { hasRun: true }) };
}

function dueTimeOf(inMs: unknown, at: unknown, now: number): Date {
  if ((inMs === undefined) === (at === undefined))
    throw new RangeError(
      'a reminder needs either inMs or at, such as { inMs: 60_000 } or { at: new Date(…) }',
    );
  if (at !== undefined) {
    if (types.isDate(at) && at.getTime() <= LATEST_MS) return new Date(at.getTime());
    throw new RangeError(`at must be a valid Date before 9999-12-31, not ${String(at)}`);
  }
  if (typeof inMs === 'number' && inMs >= 0 && now + inMs <= LATEST_MS)
    return new Date(Math.ceil(now + inMs));
  throw new RangeError(
    `inMs must be a non-negative number of milliseconds that ends before the year 10000, not ${String(inMs)}`,
  );
}

function cronTiming(expression: unknown, zone: unknown, now: number): Repetition & { readonly due: Date } {
  const problem = scheduleProblem(expression, zone, now);
  if (problem !== undefined) throw new RangeError(problem);
  const [cron, timeZone] = [expression as string, zone as string | undefined];
  const due = new Schedule(cron, timeZone).after(now);
  if (due === undefined || due > LATEST_MS)
    throw new RangeError(`the cron expression "${cron}" has no future occurrence`);
  return { due: new Date(due), cron, ...(timeZone !== undefined && { timeZone }) };
}
