// Tells the application's data in a revision from the swarm's own records, which may use `HEADROOM_BYTES`.
import { ENDING, isInternalKey } from '../../../common/entries/index.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import { areSameBytes, bytesOf, type StateBytes } from '../../../common/payload/state-bytes.js';
import { asStateObject, REMINDERS, type SavedReminder } from '../../../stores/index.js';
import { journalHeadroomOf } from '../collections/headroom.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { isRelayTask } from '../outbox/relay-task.js';
import { isSavedTask, journalOf } from '../tasks/saved-task.js';
import type { StateHolders } from './state-part.interface.js';

const RULES = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;

interface Usage {
  readonly data: number;
  /** The bytes of the tasks' journals. */
  readonly journals: number;
  readonly reminderCount: number;
}

/** Decoding a large head is slow, and a full worker may reject many changes to one revision. */
const measured = new WeakMap<OwningActivation, Usage & { readonly revision: number }>();

/**
 * Returns true if a state that exceeds the limit has added more to the latest revision than it may.
 *
 * @param journalBytes by how much the long journals grow
 */
export function isOverfilled(
  { owner, serializer, ownReminders, relays }: StateHolders,
  head: StateBytes,
  journalBytes: number,
): boolean {
  const { codec, maxPayloadBytes } = owner.hosted.parts;
  const { fields, revision } = owner.durable!;
  const { bytes = 0, committedBytes = 0 } = serializer.collections ?? {};
  const size = fields.length + committedBytes;
  if (!ownReminders && !relays) return head.length + bytes > size;
  let before = measured.get(owner);
  if (before?.revision !== revision) measured.set(owner, (before = { ...usageOf(codec, fields), revision }));
  const after = areSameBytes(head, fields) ? before : usageOf(codec, head);
  const data = after.data - before.data + bytes - committedBytes;
  const journals = after.journals - before.journals + journalBytes;
  if (journals > 0 && size + data + journals > maxPayloadBytes + journalHeadroomOf(maxPayloadBytes))
    return true;
  // A new reminder or task must also have room for its records.
  return (
    data + Math.min(journals, 0) > 0 &&
    (after.reminderCount > before.reminderCount || size + data > maxPayloadBytes)
  );
}

function usageOf(codec: PayloadCodec, head: StateBytes): Usage {
  const sizeOf = (value: unknown): number => codec.encodeState(value, RULES).length;
  const values = asStateObject(codec.decode(bytesOf(head)));
  const internal = Object.fromEntries(Object.entries(values).filter(([name]) => isInternalKey(name)));
  const reminders = ((values[REMINDERS] ?? []) as readonly SavedReminder[]).filter(
    (one) => !isRelayTask(one) && one.pattern !== ENDING,
  );
  const given = reminders.map((one) => [
    one.pattern,
    one.key,
    isSavedTask(one) ? [one.data.input, one.data.inbox, one.data.outcome] : one.data,
  ]);
  return {
    data: head.length - sizeOf(internal) + sizeOf(given),
    journals: sizeOf(reminders.filter(isSavedTask).map(journalOf)),
    reminderCount: reminders.length,
  };
}
