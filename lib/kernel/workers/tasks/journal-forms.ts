// How a task with a `LongJournal` is saved. Normally, its operations are the values of the collection `JOURNALS`, and
// the task has only their number. Release 0.4 keeps that collection like any field that it doesn't know, and `GUARD`
// keeps it from running the task. The journal can also be _inline_, like a short one.
import { Buffer } from 'node:buffer';
import { headOf, isVersioned, JOURNALS, toPlainForm } from '../../../common/entries/index.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import { bytesOf, type StateBytes } from '../../../common/payload/state-bytes.js';
import { asStateObject, REMINDERS, type SavedReminder } from '../../../stores/index.js';
import { type JournalEntry, LongJournal } from './journal.js';
import { GUARD, isSavedTask, openOf, type SavedTask, withProgress } from './saved-task.js';

/** The size up to which a journal is part of its task, and is therefore written again with every save. */
const SHORT_BYTES = 4 * 1024;
/** The limits of release 0.4. */
const INLINE = { operations: 1_000, bytes: 256 * 1024 };

export const UNLIMITED = { root: 'a result', instances: 'flatten', maxBytes: Infinity } as const;

const sizes = new WeakMap<JournalEntry, number>();

/** Returns the encoded size of an entry. */
export function sizeOf(codec: PayloadCodec, entry: JournalEntry): number {
  const size = sizes.get(entry) ?? codec.encodeState(entry, UNLIMITED).length;
  sizes.set(entry, size);
  return size;
}

/** Returns the key of an operation in `JOURNALS`. */
export function keyOf(taskId: string, index: number): string {
  return `${taskId}/${index}`;
}

/** Returns a task with a `LongJournal` if its journal is no longer short. Otherwise, returns it as it is. */
export function withFittingJournal(codec: PayloadCodec, task: SavedTask): SavedTask {
  const { steps, long, entries } = task.data;
  let bytes = 0;
  if (long || entries || !steps.some((one) => (bytes += sizeOf(codec, one)) > SHORT_BYTES)) return task;
  const journal = LongJournal.of(task.data.open ? steps.slice(1) : steps);
  return withProgress(task, { journal, open: openOf(task) });
}

export function longJournalOf(reminder: SavedReminder): LongJournal | undefined {
  return isSavedTask(reminder) ? reminder.data.long : undefined;
}

/** Returns the saved form of a task whose journal is in `JOURNALS`. */
export function withoutJournal(task: SavedTask): SavedTask {
  const { long, ...data } = task.data;
  // Release 0.4 refuses a notification only if it finds the wait here. Listing all would make each save cost more.
  const waits = long!.recentWaits.map((name) => ({ kind: 'wait', name }) as const);
  return { ...task, data: { ...data, steps: [GUARD, ...waits], entries: long!.length } };
}

/** Returns a task with its long journal inline, or `undefined` if that's too much for release 0.4. */
export function inlined(codec: PayloadCodec, task: SavedTask): SavedTask | undefined {
  const long = task.data.long!;
  if (long.length >= INLINE.operations) return undefined;
  const { data } = withProgress(task, { journal: long.slice(), open: openOf(task) });
  try {
    // The nesting is that of a state, because it counts toward the depth limit.
    codec.encodeState([[[{ ...data, inbox: [] }]]], { ...UNLIMITED, maxBytes: INLINE.bytes });
    return { ...task, data };
  } catch {
    return undefined;
  }
}

/**
 * Reverses `withoutJournal`. A task whose operations are missing stays as it is, and becomes stuck.
 *
 * @param find returns an operation, if the state has it
 */
export function withJournals(
  reminders: readonly SavedReminder[],
  find: (taskId: string, index: number) => JournalEntry | undefined,
): SavedReminder[] {
  return reminders.map((task) => {
    if (!isSavedTask(task) || !task.data.entries) return task;
    const { entries: length, ...data } = task.data;
    const found: JournalEntry[] = [];
    for (let entry; found.length < length && (entry = find(data.id, found.length));) found.push(entry);
    if (found.length < length) return task;
    return Object.assign({}, task, { data: { ...data, steps: [GUARD], long: LongJournal.of(found) } });
  });
}

/** Looks up operations in the value of `JOURNALS` in a plain state. */
export function finderIn(journals: unknown): Parameters<typeof withJournals>[1] {
  const byKey = journals instanceof Map ? (journals as Map<string, JournalEntry>) : undefined;
  return (taskId, index) => byKey?.get(keyOf(taskId, index));
}

/** False if a state has no `JOURNALS`. It doesn't decode the state, so any other mention of that name counts too. */
export function hasJournals(state: StateBytes): boolean {
  const head = headOf(bytesOf(state));
  return Buffer.from(head.buffer, head.byteOffset, head.length).includes(JOURNALS);
}

/**
 * Returns a state with all of its journals inline, or as it is if they already are. In a conflict, release 0.4 takes
 * over the other state's tasks, but none of its collections. A versioned state keeps the form that 0.4 refuses.
 */
export function withInlineJournals(codec: PayloadCodec, state: StateBytes): StateBytes {
  if (!hasJournals(state) || isVersioned(codec, state)) return state;
  const { [JOURNALS]: journals, ...values } = asStateObject(codec.decode(bytesOf(toPlainForm(codec, state))));
  const reminders = withJournals((values[REMINDERS] ?? []) as SavedReminder[], finderIn(journals)).map(
    (one) => {
      if (!isSavedTask(one) || !one.data.long) return one;
      const { long, ...data } = one.data;
      return (
        inlined(codec, one) ?? Object.assign({}, one, { data: { ...data, steps: [GUARD, ...long.slice()] } })
      );
    },
  );
  return codec.encodeState({ ...values, ...(reminders.length > 0 && { [REMINDERS]: reminders }) }, UNLIMITED);
}
