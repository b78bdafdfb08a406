import { INBOX, JOURNALS, OUTBOX, PROJECTION } from '../../../common/entries/index.js';
import { REMINDERS, type SavedReminder, TASK_PREFIX } from '../../../stores/index.js';
import type { DecodedState } from '../fields/field-serializer.js';
import { mergedReminders } from '../reminders/reminder-merge.js';
import { withoutMarker } from '../reminders/reminder-retry.js';
import type { Verdict } from '../revisions/lineage.js';
import { JournalEntries } from '../tasks/journal-entries.js';
import { finderIn, longJournalOf, withJournals } from '../tasks/journal-forms.js';
import { isSavedTask, withoutMarker as withoutCrash } from '../tasks/saved-task.js';
import type { FoundState, MergeStep, RivalState, StateHolders, StatePart } from './state-part.interface.js';
import { isRelayTask } from '../outbox/relay-task.js';

/** The reminders, including tasks and their journals. */
export class RemindersPart implements StatePart {
  restore(state: StateHolders, { head, entries }: FoundState): void {
    const reminders = entries?.operations
      ? ensureJournals(state).adopt(head.reminders ?? [], entries.operations)
      : remindersOf(state, head);
    if (reminders)
      state.reminders.adopt(reminders.some(isRelayTask) ? adoptable(state, reminders) : reminders);
  }

  rollBack(state: StateHolders, revision: DecodedState): void {
    const reminders = remindersOf(state, revision);
    if (reminders || state.ownReminders) state.reminders.restore(reminders ?? []);
  }

  /**
   * If one state includes the other, only its reminders survive, because the other's may have run or been canceled
   * since. With a hook, they're merged one by one, as tasks always are. The rival stops even if the hook fails, so
   * this comes first.
   */
  merge(state: StateHolders, { saved, lineage }: RivalState, step: MergeStep): void {
    if (step === 'after-hook') return;
    const mergesFields = step === 'before-hook';
    const reminders = withJournals(
      (saved[REMINDERS] ?? []) as readonly SavedReminder[],
      finderIn(saved[JOURNALS]),
    );
    // A relay's tasks belong to this state's hidden fields, which aren't merged.
    const relayTasks = state.reminders.all.filter(isRelayTask);
    const verdict = lineage && state.lineage?.compare(lineage);
    const tasks = lineage && verdict && state.tasks?.merged(reminders, lineage, mergesFields);
    const others = tasks ? reminders.filter((one) => !isSavedTask(one)) : reminders;
    if (lineage && verdict && mergesFields) {
      const own = state.reminders.all.filter((one) => !tasks || !isSavedTask(one));
      const includes = (side: Verdict['keeps']): boolean => !verdict.isLoss && verdict.keeps === side;
      const merged = mergedReminders(
        { reminders: own, lineage: state.lineage!.current, includesOther: includes('own') },
        { reminders: others.map(withoutMarker), lineage, includesOther: includes('other') },
      );
      state.reminders.replace(own, merged);
    } else if (verdict?.isLoss !== false) takeOver(state, others);
    else if (verdict.keeps === 'other') state.reminders.restore(others);
    if (tasks && !mergesFields)
      takeOver(
        state,
        tasks.filter((task) => state.reminders.get(task) !== task),
      );
    if (tasks) state.reminders.replace(state.reminders.all.filter(isSavedTask), tasks);
    state.reminders.replace([], relayTasks);
    if (lineage) state.lineage?.absorb(lineage);
  }

  end({ tasks, ownReminders }: StateHolders, endsRegistration: boolean): void {
    tasks?.end(endsRegistration);
    ownReminders?.end();
  }
}

/**
 * Adds a loser's reminders. A running handler delays their revision, so they're added again if its save fails. The merge
 * can't wait for that handler, whose `save()` may be waiting for the conflict to end.
 */
function takeOver({ owner, reminders }: StateHolders, others: readonly SavedReminder[]): void {
  let rollbacks = 0;
  const watch = (): void => owner.durable?.afterRunningHandler({ send() {}, fail() {}, rolledBack });
  const rolledBack = (): void => {
    const own = reminders.all;
    reminders.merge(others);
    // If they make the state too large, they would fail every later handler.
    if (!owner.fields!.isSerializable()) return reminders.restore(own);
    // A save that keeps failing must not repeat itself forever.
    if (rollbacks++ === 0) owner.fields!.saveSoon();
    return watch();
  };
  reminders.merge(others);
  if (others.length > 0 && owner.runsHandler) watch();
}

/** Returns the worker's `journals` if it has them, or needs them for these reminders. */
export function journalsFor(
  state: StateHolders,
  reminders: readonly SavedReminder[] | undefined,
): JournalEntries | undefined {
  return state.journals ?? (reminders?.some(longJournalOf) ? ensureJournals(state) : undefined);
}

/** Drops the tasks of removed projections. An outbox or an inbox runs none of the application's code, so no crash is its fault. */
function adoptable({ owner }: StateHolders, reminders: readonly SavedReminder[]): SavedReminder[] {
  const removed = new Set(
    owner.hosted.definition.removedFields?.map((name) => TASK_PREFIX + PROJECTION + name),
  );
  return reminders
    .filter(({ pattern }) => !removed.has(pattern))
    .map((one) =>
      [OUTBOX, INBOX].some((name) => one.pattern === TASK_PREFIX + name) ? withoutCrash(one) : one,
    );
}

function ensureJournals(state: StateHolders): JournalEntries {
  return (state.journals ??= new JournalEntries(state.owner.hosted.parts.codec));
}

/** Returns a revision's reminders with their journals. */
function remindersOf(
  state: StateHolders,
  { reminders, journals }: DecodedState,
): readonly SavedReminder[] | undefined {
  return reminders && (journals || state.journals)
    ? ensureJournals(state).restore(reminders, journals)
    : reminders;
}
