// Gives a failed call's error the stack of the code that awaits the call, at no cost to a call that succeeds.
//
// The error is created when a reply or a timer arrives, so its own stack has only the library's frames. But if a stack is
// captured in a promise's callback, V8 follows the chain of promises, and adds each function that awaits it. That works
// only while every promise in the chain has exactly one reaction.
import { copyHttpRole } from './http-exception.js';
import { MailboxFullError } from './mailbox-full.error.js';
import { SwarmError } from './swarm.error.js';
import { withoutStack } from './without-stack.js';

/**
 * Rejects a promise with `failure`, whose stack then names the functions that await that promise.
 *
 * @param resolve the promise's own function, by which V8 finds it, and not a wrapper. It's never called.
 */
export function rejectWithCallerStack(
  failure: Error,
  resolve: (value: never) => void,
  reject: (error: Error) => void,
): void {
  // A signal's reason must keep its identity, and an overloaded node can't afford a stack for each refusal.
  if (!(failure instanceof SwarmError) || failure instanceof MailboxFullError) return reject(failure);
  Promise.resolve(failure).then(throwCopy).then(resolve, reject);
}

/** One error can fail several calls, such as those that waited for the same start, so each gets its own. */
function throwCopy(error: SwarmError): never {
  const { stack: _, ...properties } = Object.getOwnPropertyDescriptors(error);
  const copy = withoutStack(() => new Error(error.message));
  Object.setPrototypeOf(copy, Object.getPrototypeOf(error) as object);
  Object.defineProperties(copy, properties);
  copyHttpRole(error, copy);
  Error.captureStackTrace(copy, throwCopy);
  throw copy;
}
