/** Other nodes recognize this text, so it must not change. */
const UNREADABLE = "this node's code can't read its state";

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

/**
 * Returns the version that a node must be able to read, or `undefined` if the start has failed for another reason.
 *
 * @param failure a `WorkerStartError`, or a message, which is all that the target of a move reports
 */
export function unreadableVersionOf(failure: unknown): number | undefined {
  if (typeof failure === 'string') return failure.startsWith(UNREADABLE) ? 0 : undefined;
  const cause = failure instanceof Error ? failure.cause : undefined;
  return cause instanceof UnreadableStateError ? cause.version : undefined;
}

/** Returns true if a start has failed because its node can't read the state. The error may come from another node. */
export function isUnreadableState(error: unknown): boolean {
  return error instanceof Error && error.message.includes(UNREADABLE);
}
