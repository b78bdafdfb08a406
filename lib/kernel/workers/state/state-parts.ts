import { FieldsPart } from './fields-part.js';
import { RecordsPart } from './records-part.js';
import { RemindersPart } from './reminders-part.js';
import type { StatePart } from './state-part.interface.js';
import { RelaysPart } from './relays-part.js';

/** The order for restoring and merging. The fields can be unreadable, so they precede the parts that start timers. */
export const STATE_PARTS: readonly StatePart[] = [
  new FieldsPart(),
  new RelaysPart(),
  new RemindersPart(),
  new RecordsPart(),
];

/** The order for rolling back and ending. */
export const REVERSED_PARTS = STATE_PARTS.toReversed();
