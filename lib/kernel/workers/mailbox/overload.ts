// Why a node refuses work, and the error that tells the sender.
import { MailboxFullError } from '../../../common/errors/index.js';
import { withoutStack } from '../../../common/errors/without-stack.js';

/**
 * The values of the `reason` label in the metric of refused calls:
 *
 * - `worker`: the worker's own queue is too long for the call's timeout.
 * - `node`: too many workers are waiting for the node's event loop.
 * - `mailbox-limit`: the mailbox has reached `mailboxLimit`.
 * - `mailbox-bytes`: the mailbox has used up its share of the node's memory for messages.
 * - `memory`: the node has no memory to start the worker.
 */
export const REFUSAL_REASONS = ['worker', 'node', 'mailbox-limit', 'mailbox-bytes', 'memory'] as const;
export type RefusalReason = (typeof REFUSAL_REASONS)[number];

/** The decision to refuse a message. */
export interface Overload {
  readonly reason: Exclude<RefusalReason, 'memory'>;
  /** See `MailboxFullError.limit`. */
  readonly limit: number;
  /** The estimated time to handle the messages that are already queued, or 0 if it's unknown. */
  readonly waitMs: number;
}

/** Creates the error for a refused message. An overloaded node creates thousands, so it has no stack trace. */
export function overloadError(name: string, overload: Overload): MailboxFullError {
  const retryAfterMs = overload.waitMs > 0 ? Math.ceil(overload.waitMs) : undefined;
  return withoutStack(() => new MailboxFullError(name, overload.limit, textOf(name, overload), retryAfterMs));
}

function textOf(name: string, { reason, limit }: Overload): string | undefined {
  switch (reason) {
    case 'worker':
      return `"${name}" is overloaded and can't reply within the call's timeout, so the call wasn't handled; try again later`;
    case 'node':
      return `the node of "${name}" is overloaded, so the call wasn't handled; try again later`;
    case 'mailbox-bytes':
      return `no room for a message to "${name}": it has used up its share of the ${limit} bytes for its node's mailboxes`;
    case 'mailbox-limit':
      return undefined;
  }
}
