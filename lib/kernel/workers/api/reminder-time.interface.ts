/** When a one-time reminder is due: either `inMs` milliseconds from now, or `at` a given date. */
export type ReminderTime = (
  | { readonly inMs: number; readonly at?: never }
  | { readonly at: Date; readonly inMs?: never }
) & {
  /**
   * Distinguishes reminders that have the same pattern, such as one per player. Without a key, a pattern has
   * a single reminder.
   */
  readonly key?: string | undefined;
};

/**
 * The schedule of a reminder that repeats until it's canceled. Use one of two forms:
 *
 * - `everyMs` repeats at a fixed interval. The first run is at the date `at`, after `inMs`, or by default
 *   after one interval.
 * - `cron` repeats whenever the cron expression matches in `timeZone`, which defaults to the process's time
 *   zone.
 *
 * Use `key` to distinguish reminders that have the same pattern.
 */
export type ReminderSchedule = { readonly key?: string | undefined } & (
  | { readonly everyMs: number; readonly inMs?: number; readonly at?: never; readonly cron?: never }
  | { readonly everyMs: number; readonly at: Date; readonly inMs?: never; readonly cron?: never }
  | {
      readonly cron: string;
      readonly timeZone?: string | undefined;
      readonly everyMs?: never;
      readonly inMs?: never;
      readonly at?: never;
    }
);

/** A reminder that hasn't run yet, as returned by `WorkerContext.reminders()`. */
export interface PendingReminder {
  readonly pattern: string;
  readonly key: string | undefined;
  readonly at: Date;
}
