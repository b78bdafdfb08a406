import { WaitingBytes } from './waiting-bytes.js';
import type { Message } from './message.js';

/** Maximum total size of the queued messages in all of a node's mailboxes. */
export const MAX_MAILBOX_BYTES = 256 * 1024 * 1024;
/**
 * A mailbox may hold this many times the memory that is left. One mailbox can therefore take three quarters, and
 * several full ones still leave room for the others.
 */
const MAX_SHARE_OF_FREE = 3;

/**
 * Counts the messages in all of a node's mailboxes and limits their total size. The per-mailbox limit only
 * counts messages, and thousands of large ones would take gigabytes. Payloads copied locally have no known
 * size, so they aren't limited.
 */
export class MailboxMemory {
  private readonly waiting = new WaitingBytes();
  private messages = 0;

  get size(): number {
    return this.messages;
  }

  /** True if so much memory is in use that a mailbox could exceed its share. */
  get isScarce(): boolean {
    return this.waiting.total > MAX_MAILBOX_BYTES / 8;
  }

  /**
   * Reserves memory for a message, or returns false if there's no room. A single message always fits if
   * nothing else is queued.
   *
   * @param ownBytes the size of the messages in the same mailbox. It only matters if memory `isScarce`.
   */
  reserve(message: Message, ownBytes: number): boolean {
    const { waiting } = this;
    const more = waiting.addedBy(message);
    const free = MAX_MAILBOX_BYTES - waiting.total - more;
    if (more > 0 && waiting.total > 0 && ownBytes > MAX_SHARE_OF_FREE * free) return false;
    waiting.add(message);
    this.messages++;
    return true;
  }

  release(message: Message): void {
    this.waiting.remove(message);
    this.messages--;
  }
}
