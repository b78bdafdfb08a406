// Merges the reminders of two states whose fields a `conflict` hook merges. A reminder that only one state has was
// either set there, or has run or been canceled in the other. Its origin, the change that set it, tells which: the
// other state's lineage includes that change only if it once had the reminder.
import type { SavedReminder } from '../../../stores/index.js';
import { includesChange, type Lineage } from '../revisions/lineage.js';
import { occurrenceOf } from './reminder-time.js';
import { idOf } from './reminders.js';

/** One of the states in a conflict. */
export interface ReminderSide {
  readonly reminders: readonly SavedReminder[];
  readonly lineage: Lineage;
  /** True if this state has every acknowledged change of the other. It decides for reminders without an origin. */
  readonly includesOther: boolean;
}

/** Returns the reminders of the merged state. If both sides have set the same pattern and key, `own` wins. */
export function mergedReminders(own: ReminderSide, other: ReminderSide): SavedReminder[] {
  const theirs = new Map(other.reminders.map((one) => [idOf(one), one]));
  const merged = new Map([...theirs].filter(([, one]) => !hasHad(own, other, one)));
  for (const one of own.reminders) {
    const id = idOf(one);
    const twin = theirs.get(id);
    const isOutdated = hasHad(other, own, one);
    if (isOutdated && (!twin || merged.has(id))) continue;
    // If both sides have the same repeating reminder, one may have run more of its occurrences.
    const isBehind = twin !== undefined && twin.id === one.id && occurrenceOf(twin) > occurrenceOf(one);
    merged.set(id, isBehind ? twin : one);
  }
  return [...merged.values()];
}

/** True if a state has, or once had, one of the other state's reminders. */
function hasHad(side: ReminderSide, source: ReminderSide, { origin }: SavedReminder): boolean {
  return origin ? includesChange(side.lineage, origin, source.lineage) : side.includesOther;
}
