// Distinguishes messages that were definitely not handled, and are safe to retry, from those whose outcome is
// unknown.
import {
  CallCycleError,
  LinkOverloadedError,
  MailboxFullError,
  NodeUnavailableError,
  NoNodeAvailableError,
  ShuttingDownError,
  UnknownPatternError,
  UnknownWorkerTypeError,
  WorkerNotFoundError,
  WorkerStartError,
  WorkerTypeMismatchError,
} from '../../../common/errors/index.js';

/**
 * Thrown if a node was unavailable and no handler has received the message or ever will. If in doubt, use a
 * plain `NodeUnavailableError`, which means that the message may have been handled.
 */
export class NotHandledError extends NodeUnavailableError {
  static {
    hideSubclass(this);
  }
}

/** Thrown if a message's activation has lost a conflict. The message may have been handled, but it wasn't the cause. */
export class ConflictLostError extends NodeUnavailableError {
  static {
    hideSubclass(this);
  }
}

/** Applications know only the public class, and may compare `error.name` or `error.constructor` with it. */
function hideSubclass(subclass: typeof NodeUnavailableError): void {
  Object.defineProperty(subclass, 'name', { value: NodeUnavailableError.name });
  subclass.prototype.constructor = NodeUnavailableError;
}

/**
 * Errors that can only occur before a message reaches a handler. If a handler throws one of them, its caller
 * gets a `RemoteError`.
 */
const NOT_HANDLED = [
  NotHandledError,
  CallCycleError,
  LinkOverloadedError,
  MailboxFullError,
  NoNodeAvailableError,
  ShuttingDownError,
  UnknownPatternError,
  UnknownWorkerTypeError,
  WorkerNotFoundError,
  WorkerStartError,
  WorkerTypeMismatchError,
];

/**
 * True if a message that failed with this error was definitely not handled. Don't use it for registrations,
 * which can take effect despite some of these errors.
 */
export function wasNotHandled(error: unknown): boolean {
  return NOT_HANDLED.some((type) => error instanceof type);
}
