// Tells the application's data in a revision from the swarm's own records, which may use `HEADROOM_BYTES`.
import { ENDING, isInternalKey } from '../../../common/entries/index.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import { bytesOf, type StateBytes } from '../../../common/payload/state-bytes.js';
import { asStateObject, REMINDERS, type SavedReminder } from '../../../stores/index.js';
import { isRelayTask } from '../outbox/relay-task.js';
import { sizeOf } from '../tasks/journal-forms.js';
import { isSavedTask, STEP_BYTES } from '../tasks/saved-task.js';

const RULES = { root: 'state', instances: 'refuse', maxBytes: Infinity } as const;

/** Returns the size of the application's data in a revision's head. It decodes the head, so it's slow. */
export function applicationBytesIn(codec: PayloadCodec, head: StateBytes): number {
  const values = asStateObject(codec.decode(bytesOf(head)));
  const internal = Object.fromEntries(Object.entries(values).filter(([name]) => isInternalKey(name)));
  const given = ((values[REMINDERS] ?? []) as readonly SavedReminder[])
    .filter((one) => !isRelayTask(one) && one.pattern !== ENDING)
    .map((one) => [one.pattern, one.key, dataOf(codec, one)]);
  return head.length - codec.encodeState(internal, RULES).length + codec.encodeState(given, RULES).length;
}

function dataOf(codec: PayloadCodec, reminder: SavedReminder): unknown {
  if (!isSavedTask(reminder)) return reminder.data;
  const { input, inbox, outcome, steps, open } = reminder.data;
  const entries = steps
    .slice(open ? 1 : 0)
    .filter((one) => (one.kind === 'step' ? sizeOf(codec, one) > STEP_BYTES : one.kind !== 'undo'));
  return [input, inbox, outcome, entries];
}
