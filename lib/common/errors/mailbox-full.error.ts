import { SwarmError } from './swarm.error.js';

/** The advice if the length of the queue in time isn't known. */
const DEFAULT_RETRY_AFTER_MS = 1_000;

/**
 * Thrown when a message is refused without being handled, for one of these reasons:
 *
 * - The worker or its node is overloaded, so the call couldn't be answered within its timeout.
 * - The worker's mailbox has reached `mailboxLimit`.
 * - The mailbox has used up its share of the node's memory for queued messages.
 * - A node has buffered too many messages or bytes for workers that it can't currently reach.
 */
export class MailboxFullError extends SwarmError {
  readonly code = 'ERR_SWARM_MAILBOX_FULL';

  constructor(
    readonly workerName: string,
    /**
     * The limit that was reached. It's a number of messages, unless the error message says that it's in
     * bytes. For an overload, it's the number of messages that were in the mailbox.
     */
    readonly limit: number,
    reason = `the mailbox of "${workerName}" is full: ${limit} messages are waiting`,
    /**
     * How long to wait before you try again, in milliseconds. It's the estimated time to handle the messages that
     * are already queued, or 1,000 if there's no estimate.
     */
    readonly retryAfterMs = DEFAULT_RETRY_AFTER_MS,
  ) {
    super(reason, 429);
  }
}
