import type { SwarmError } from '../../../common/errors/index.js';
import type { KeyRecord, KeyRecords } from './key-records.js';

/** The idempotency keys that one worker has from either the application or its browser clients. */
export interface KeyPool extends Pick<KeyRecords, 'find' | 'expire' | 'nextExpiry'> {
  /** The time by which the keys expire. */
  readonly now: number;
  /** Adds a key that a call has just used. */
  use(record: KeyRecord): void;
  /** Returns the error for a call with an unused key, or `undefined` if the pool has room for it. */
  refusalOf(name: string, key: string): SwarmError | undefined;
}
