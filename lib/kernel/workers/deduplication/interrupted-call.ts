// The outcomes of a call that was sent again, but must not run again (guarantee P12). The worker records them as a
// `RemoteError`, which every release reads and takes as final. The caller's node turns that into the real error.
import {
  CallInterruptedError,
  type NodeUnavailableError,
  RemoteError,
  type SwarmError,
} from '../../../common/errors/index.js';
import type { Message } from '../mailbox/message.js';

/** A handler that rethrows an error with this code has the name `NodeUnavailableError`, so it can't be mistaken for these. */
const CODE = 'ERR_SWARM_NODE_UNAVAILABLE';
const NOT_APPLIED = 'CallNotApplied';
const UNKNOWN = 'CallOutcomeUnknown';
/** The part of a lost attempt's error that the retry has settled. */
const UNKNOWN_CLAUSE = ': the message may or may not have been handled';

/** @param mayBeApplied true if the worker has saved a part of the call, or another activation may have all of it */
export function interruptedOutcome({ name, pattern }: Message, mayBeApplied: boolean): RemoteError {
  const result = mayBeApplied ? 'may have changed it' : "hasn't changed it";
  const message = `the call "${pattern}" to "${name}" was interrupted, and ${result}`;
  return new RemoteError({ name: mayBeApplied ? UNKNOWN : NOT_APPLIED, code: CODE, message });
}

/** Returns the caller's error for the reply to a retry, whose earlier attempt has failed with `lostError`. */
export function errorOfRetry(
  { name, pattern }: Message,
  error: SwarmError | undefined,
  lostError: NodeUnavailableError,
): SwarmError | undefined {
  if (!(error instanceof RemoteError) || error.remote.code !== CODE) return error;
  if (error.remote.name === NOT_APPLIED)
    return new CallInterruptedError(name, pattern, lostError.message.replace(UNKNOWN_CLAUSE, ''));
  return error.remote.name === UNKNOWN ? lostError : error;
}
