// Builds timeout errors that include any known cause, and computes how early to send them so that they arrive
// in time.
import { CallTimeoutError } from '../../common/errors/index.js';
import type { Message } from '../workers/mailbox/message.js';
import { describeCycle } from './call-cycles.js';

/**
 * The number of times a message can be forwarded without backing off. More hops mean that nodes disagree
 * about the worker's location.
 */
export const MAX_HOPS = 3;

/** Maximum time by which a node sends a timeout error ahead of the caller's deadline. */
const MAX_EARLY_MS = 100;

/**
 * Returns the error for a message that has reached its deadline.
 *
 * @param why the known cause, if any. A cycle in the message's call chain takes precedence.
 */
export function timeoutError(message: Message, why = '', timeoutMs = message.timeoutMs): CallTimeoutError {
  const { kind, name, pattern, chain, hops } = message;
  const dispute = hops > MAX_HOPS ? `the nodes disagreed about the worker's location (${hops} hops)` : '';
  const reason = describeCycle(chain, name) || why || dispute;
  return new CallTimeoutError(`the ${kind} "${pattern}" to "${name}"`, timeoutMs, reason);
}

/**
 * Returns how long before the deadline to fail a pending call, so that the error reaches the caller in time:
 * a tenth of the remaining time, up to `MAX_EARLY_MS`.
 */
export function earlyReplyMs(leftMs: number): number {
  return Math.max(0, Math.min(MAX_EARLY_MS, leftMs / 10));
}
