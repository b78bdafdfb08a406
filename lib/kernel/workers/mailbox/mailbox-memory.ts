import { MailboxFullError } from '../../../common/errors/index.js';
import { WaitingBytes } from './waiting-bytes.js';
import type { Message } from './message.js';

/** Maximum total size of the queued messages in all of a node's mailboxes. */
const MAX_BYTES = 256 * 1024 * 1024;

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

  /**
   * Reserves memory for a message, or returns false if there's no room. A single message always fits if
   * nothing else is queued.
   */
  reserve(message: Message): boolean {
    const { waiting } = this;
    const more = waiting.addedBy(message);
    if (more > 0 && waiting.total > 0 && waiting.total + more > MAX_BYTES) return false;
    waiting.add(message);
    this.messages++;
    return true;
  }

  release(message: Message): void {
    this.waiting.remove(message);
    this.messages--;
  }

  fullError(name: string): MailboxFullError {
    const reason = `no room for a message to "${name}": its node's mailboxes already contain ${this.waiting.total} bytes`;
    return new MailboxFullError(name, MAX_BYTES, reason);
  }
}
