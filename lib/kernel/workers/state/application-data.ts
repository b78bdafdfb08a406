// Tells the application's data in a revision from the swarm's own records, which may use `HEADROOM_BYTES`.
import { ENDING, isInternalKey } from '../../../common/entries/index.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import { areSameBytes, bytesOf, type StateBytes } from '../../../common/payload/state-bytes.js';
import { asStateObject, REMINDERS, type SavedReminder } from '../../../stores/index.js';
import { journalHeadroomOf } from '../collections/headroom.js';
import type { StateValues } from '../fields/state-field.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { isRelayTask } from '../outbox/relay-task.js';
import { isSavedTask, journalOf, lengthOf, openOf, withProgress } from '../tasks/saved-task.js';
import type { StateHolders } from './state-part.interface.js';

const RULES = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;

interface Usage {
  readonly data: number;
  /** The bytes of the tasks' journals. */
  readonly journals: number;
  readonly reminderCount: number;
  /** The number of journal entries in the tasks that aren't compensating. */
  readonly forwardEntries: number;
}

interface SavedUsage extends Usage {
  readonly revision: number;
  readonly internal: StateValues;
  /** The bytes that record the running, failed, and crashed attempts of reminders and tasks. */
  readonly attempts: number;
}

/** Decoding a large head is slow, and a full worker may reject many changes to one revision. */
const measured = new WeakMap<OwningActivation, SavedUsage>();

/**
 * Returns the size of the latest revision's records of attempts. They don't count toward the limit, or failures could
 * prevent the retries that would clear them.
 */
export function attemptBytesOf({ owner, ownReminders }: StateHolders): number {
  return ownReminders && owner.durable?.revision ? savedUsageOf(owner).attempts : 0;
}

/**
 * Returns true if a state that exceeds the limit has added more to the latest revision than it may.
 *
 * @param journalBytes by how much the long journals grow
 */
export function isOverfilled(state: StateHolders, head: StateBytes, journalBytes: number): boolean {
  const { owner, serializer, ownReminders, relays } = state;
  const { codec, maxPayloadBytes } = owner.hosted.parts;
  const { fields } = owner.durable!;
  const { bytes = 0, committedBytes = 0 } = serializer.collections ?? {};
  if (!ownReminders && !relays) return head.length + bytes > fields.length + committedBytes;
  const before = savedUsageOf(owner);
  const size = fields.length + committedBytes - before.attempts;
  const after = areSameBytes(head, fields)
    ? before
    : usageOf(codec, head, internalAfter(state, before, head));
  const data = after.data - before.data + bytes - committedBytes;
  const journals = after.journals - before.journals + journalBytes;
  const isUndoing = after.forwardEntries <= before.forwardEntries;
  if (
    journals > 0 &&
    size + data + journals > maxPayloadBytes + journalHeadroomOf(maxPayloadBytes, isUndoing)
  )
    return true;
  // A new reminder or task must also have room for its records.
  return (
    data + Math.min(journals, 0) > 0 &&
    (after.reminderCount > before.reminderCount || size + data > maxPayloadBytes)
  );
}

/** Returns the swarm's own values in a new head. If only the reminders can have changed, that needs no decoding. */
function internalAfter(state: StateHolders, before: SavedUsage, head: StateBytes): StateValues {
  if (state.relays || state.journals || state.serializer.collections)
    return internalOf(state.owner.hosted.parts.codec, head);
  const { [REMINDERS]: _, ...others } = before.internal;
  const { kept } = state.reminders;
  return kept.length > 0 ? { ...others, [REMINDERS]: kept } : others;
}

function internalOf(codec: PayloadCodec, head: StateBytes): StateValues {
  const values = asStateObject(codec.decode(bytesOf(head)));
  return Object.fromEntries(Object.entries(values).filter(([name]) => isInternalKey(name)));
}

function savedUsageOf(owner: OwningActivation): SavedUsage {
  const { fields, revision } = owner.durable!;
  const known = measured.get(owner);
  if (known?.revision === revision) return known;
  const { codec } = owner.hosted.parts;
  const internal = internalOf(codec, fields);
  const { all, ...usage } = usageOf(codec, fields, internal);
  const attempts = Math.max(sizeOf(codec, all) - sizeOf(codec, all.map(withoutAttempts)), 0);
  const saved = { ...usage, attempts, revision, internal };
  measured.set(owner, saved);
  return saved;
}

function usageOf(
  codec: PayloadCodec,
  head: StateBytes,
  internal: StateValues,
): Usage & { readonly all: readonly SavedReminder[] } {
  const all = (internal[REMINDERS] ?? []) as readonly SavedReminder[];
  const reminders = all.filter((one) => !isRelayTask(one) && one.pattern !== ENDING);
  const tasks = reminders.filter(isSavedTask);
  const given = reminders.map((one) => [
    one.pattern,
    one.key,
    isSavedTask(one) ? [one.data.input, one.data.inbox, one.data.outcome] : one.data,
  ]);
  return {
    data: head.length - sizeOf(codec, internal) + sizeOf(codec, given),
    journals: sizeOf(codec, tasks.map(journalOf)),
    all,
    reminderCount: reminders.length,
    forwardEntries: tasks.reduce(
      (sum, task) => sum + (task.data.isUndoing ? 0 : (task.data.entries ?? lengthOf(task))),
      0,
    ),
  };
}

function withoutAttempts(reminder: SavedReminder): SavedReminder {
  if (!isSavedTask(reminder)) {
    const { occurrence: _, crashes: __, crashedIn: ___, isRunning: ____, ...rest } = reminder;
    return rest;
  }
  const { crashedIn: _, ...data } = reminder.data;
  const open = openOf(reminder).filter(({ failure }) => !failure);
  return withProgress(
    { ...reminder, data: { ...data, isRunning: false } },
    { journal: journalOf(reminder), open },
  );
}

function sizeOf(codec: PayloadCodec, value: unknown): number {
  return codec.encodeState(value, RULES).length;
}
