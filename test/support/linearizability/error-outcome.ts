// Classifies the swarm's errors by whether the failed operation may have taken effect.

/**
 * `definite` means that the operation had no effect and never will. `indefinite` means that it may have taken
 * effect, or still could.
 */
export type Outcome = 'definite' | 'indefinite';

/** `call` is a message that expects a reply. `change` is a registration or unregistration. */
export type OperationClass = 'call' | 'change';

type OutcomesByClass = Readonly<Record<OperationClass, Outcome>>;

/**
 * The outcome for each error code, based on what the library actually does. An error is indefinite if any
 * code path can throw it after the operation has taken effect.
 */
export const OUTCOMES: Readonly<Record<string, Outcome | OutcomesByClass>> = {
  // Detected before anything is sent.
  ERR_SWARM_CONFIGURATION: 'definite',
  ERR_SWARM_INVALID_NAME: 'definite',
  ERR_SWARM_NOT_STARTED: 'definite',
  // Nothing was done, and the error reports the name's state at some point during the operation.
  ERR_SWARM_ALREADY_REGISTERED: 'definite',
  ERR_SWARM_WORKER_NOT_FOUND: 'definite',
  ERR_SWARM_WORKER_TYPE_MISMATCH: 'definite',
  // Rejected by the worker's host instead of being handled.
  ERR_SWARM_CALL_CYCLE: 'definite',
  ERR_SWARM_IDEMPOTENCY: 'definite',
  ERR_SWARM_MAILBOX_FULL: 'definite',
  ERR_SWARM_UNKNOWN_PATTERN: 'definite',
  ERR_SWARM_OUTPUT_REPLACED: 'definite',
  // The worker has recorded that the call never takes effect.
  ERR_SWARM_CALL_INTERRUPTED: 'definite',
  // The outcome is unknown.
  ERR_SWARM_CALL_TIMEOUT: 'indefinite',
  ERR_SWARM_OPERATION_TIMEOUT: 'indefinite',
  ERR_SWARM_NODE_UNAVAILABLE: 'indefinite',
  // The handler ran until it threw.
  ERR_SWARM_REMOTE: 'indefinite',
  // A task's step ran, and any of its attempts may have taken effect.
  ERR_SWARM_STEP_FAILED: 'indefinite',
  ERR_SWARM_TASK_ABORTED: 'indefinite',
  ERR_SWARM_TASK_NOT_FOUND: 'indefinite',
  // A message wasn't sent, but a registration also gets this error if the link had no room for its reply.
  ERR_SWARM_LINK_OVERLOADED: { call: 'definite', change: 'indefinite' },
  // A message was still queued, but a registration may already have reached another node.
  ERR_SWARM_SHUTTING_DOWN: { call: 'definite', change: 'indefinite' },
  // A registration is retried if its owner is lost before replying, so the first attempt may have taken
  // effect.
  ERR_SWARM_WORKER_START: 'indefinite',
  ERR_SWARM_UNKNOWN_WORKER_TYPE: 'indefinite',
  // The same applies to registrations here, but a message gets this error only if no worker has received it.
  ERR_SWARM_NO_NODE_AVAILABLE: { call: 'definite', change: 'indefinite' },
  // For a call, the reply may be the invalid value. Start arguments are checked up front.
  ERR_SWARM_PAYLOAD_TOO_LARGE: { call: 'indefinite', change: 'definite' },
  ERR_SWARM_UNSERIALIZABLE: { call: 'indefinite', change: 'definite' },
};

/**
 * Returns whether an operation that failed with this error code may have taken effect. If `operation` is
 * omitted, the result is safe for both classes.
 *
 * @throws RangeError if the code isn't one of the library's error codes
 */
export function outcomeOf(code: string, operation?: OperationClass): Outcome {
  const outcome = Object.hasOwn(OUTCOMES, code) ? OUTCOMES[code] : undefined;
  if (outcome === undefined) {
    throw new RangeError(`unknown error code "${code}"; add it to OUTCOMES as definite or indefinite`);
  }
  if (typeof outcome === 'string') return outcome;
  if (operation) return outcome[operation];
  return outcome.call === outcome.change ? outcome.call : 'indefinite';
}
