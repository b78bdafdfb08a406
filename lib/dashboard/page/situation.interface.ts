import type { Head } from '../http/live-message.interface.js';

/** The context that every view receives along with its own data. */
export interface Situation {
  readonly head: Head;
  /** True if the page is disconnected, so its data dates from `head.at`. */
  readonly isLost: boolean;
}
