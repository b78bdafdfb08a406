import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import type { SavedReminder } from '../../../stores/index.js';
import { isSavedTask } from '../tasks/saved-task.js';

/** More than a reminder or a task takes besides its names and its data. */
const OVERHEAD_BYTES = 1_024;
const RULES = { root: 'data', instances: 'flatten', maxBytes: Infinity } as const;

/** Returns at least the size that a handler has added by setting these reminders, without serializing all others. */
export function addedBytesOf(codec: PayloadCodec, changed: readonly SavedReminder[]): number {
  // A handler can't add to a task's journal.
  const added = changed.map((one) => [
    one.pattern,
    one.key,
    isSavedTask(one) ? [one.data.input, one.data.inbox] : one.data,
  ]);
  return codec.encodeState(added, RULES).length + changed.length * OVERHEAD_BYTES;
}
