// Picks out the saved reminders whose last attempt has failed.
import { isHiddenType } from '../../protocol/hidden-types.js';
import { type SavedReminder, TASK_PREFIX } from '../../stores/index.js';
import { attemptsOf, isQuarantined } from '../workers/reminders/reminder-retry.js';

/** A reminder that is waiting for a retry. Its error isn't saved. */
export interface FailingReminder {
  readonly name: string;
  readonly pattern: string;
  readonly key: string;
  /** The number of unsuccessful attempts. */
  readonly attempts: number;
  /** True if crashes have interrupted it so often that it's retried only once an hour. */
  readonly isQuarantined: boolean;
}

/** Leaves out tasks, and the reminders of the swarm's own workers. */
export function failingRemindersOf(
  { name, type }: { readonly name: string; readonly type: string },
  reminders: readonly SavedReminder[],
): FailingReminder[] {
  if (isHiddenType(type)) return [];
  return reminders
    .filter((one) => (one.failures > 0 || isQuarantined(one)) && !one.pattern.startsWith(TASK_PREFIX))
    .map((one) => ({
      name,
      pattern: one.pattern,
      key: one.key,
      attempts: attemptsOf(one),
      isQuarantined: isQuarantined(one),
    }));
}
