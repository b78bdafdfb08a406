import { UNREADABLE } from '../../../protocol/refusals.js';

/** Thrown at a start if the saved state is intact, but doesn't suit this node's version of the class. */
export class UnreadableStateError extends Error {
  constructor(
    reason: string,
    /** The state's version, if the class has refused it as too new. */
    readonly version = 0,
    options?: ErrorOptions,
  ) {
    super(`${UNREADABLE}: ${reason}`, options);
  }
}

/** Returns true if a start has failed because its node can't read the state. The error may come from another node. */
export function isUnreadableState(error: unknown): boolean {
  return error instanceof Error && error.message.includes(UNREADABLE);
}
