// The caller's side of retries (guarantee P12). Only the node that made a call retries it, and only within its
// deadline. The worker's side is `CallRecords`.
//
// Whether a call may be retried is decided each time it's sent, from the declaration of the worker's node. An
// attempt that can't be recorded, for example because its worker's new host has a higher `concurrency`, comes back
// unhandled. The call is then sent again as a plain call, which is never retried.
import { appendItem, type LinkedItem, LinkedList, removeItem } from '../../common/collections/linked-list.js';
import { NodeUnavailableError, type SwarmError, WorkerNotFoundError } from '../../common/errors/index.js';
import { backoffMs } from '../../common/runtime/backoff.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { Body, CallSender, CallTarget, Message, ReplyTarget } from '../workers/mailbox/message.js';
import { ConflictLostError, NotHandledError, wasNotHandled } from '../workers/api/not-handled.error.js';
import { errorOfRetry } from '../workers/deduplication/interrupted-call.js';
import { type CallingStep, scopeStorage } from '../workers/handlers/call-scope.js';
import type { OutgoingCall } from './outgoing-call.js';
import type { RetryableHandlers, RetryMode } from './retryable-handlers.js';

/** The delay before the first retry, unless the worker's row changes sooner. It doubles with each retry. */
const RETRY_MS = 5;
const RETRY_MAX_MS = 250;
/**
 * The number of activations that may be lost while they have a call. The call may be what crashes their nodes
 * or fails them, so it isn't sent to another.
 */
const MAX_LOST_ACTIVATIONS = 2;

/** What all retried calls of a node share. */
export class Retries {
  private sequence = 0;
  /** The unsettled recorded calls to each worker, oldest first. */
  private readonly pending = new Map<string, LinkedList<RetriedCall>>();

  constructor(
    /** See `CallAttempt.process`. */
    readonly process: number,
    readonly handlers: RetryableHandlers,
    /** Queues a retry, and sends it within `ms`. Returns false if this node is shutting down. */
    readonly resend: (retry: Message, ms: number) => boolean,
  ) {}

  nextSequence(): number {
    return this.sequence++;
  }

  /** Adds a call to its worker's pending calls, and returns them. */
  addPending(name: string, call: RetriedCall): LinkedList<RetriedCall> {
    let calls = this.pending.get(name);
    if (!calls) this.pending.set(name, (calls = new LinkedList()));
    appendItem(calls, call);
    return calls;
  }

  removePending(name: string, call: RetriedCall, calls: LinkedList<RetriedCall>): void {
    removeItem(call);
    if (calls.isEmpty) this.pending.delete(name);
  }
}

/** The reply target of a call that may be retried. It passes only the final outcome on to the caller. */
export class RetriedCall implements ReplyTarget, CallSender, LinkedItem {
  previous: LinkedItem | undefined;
  next: LinkedItem | undefined;
  sequence = 0;
  /** The reply target of attempts that may start the worker. */
  private firstTarget: ReplyTarget = this;

  private mode: RetryMode | undefined;
  /** The worker's pending calls, while this call is one of them. */
  private pending: LinkedList<RetriedCall> | undefined;
  private retryCount = 0;
  /** The registration and activation that the last attempt was sent to. */
  private registration: string | undefined;
  private fence = 0;
  /** The error of the last attempt whose outcome is unknown. */
  private lostError: NodeUnavailableError | undefined;
  /** True if such an attempt may have changed the state, so only a node that has its record may get a retry. */
  private needsRecord = false;
  /** The activation that had that attempt, until it's known to be lost. */
  private suspectFence: number | undefined;
  private lostActivations = 0;
  /** Only the first doesn't count as a lost activation. Retries on unlinked nodes would keep taking the worker from each other. */
  private lostConflicts = 0;
  /** The step that has made this call with a key, if any. */
  declare private readonly step: CallingStep | undefined;

  constructor(
    private readonly retries: Retries,
    private readonly caller: ReplyTarget,
    private readonly key: string | undefined,
    private readonly isFirstRegistration: OutgoingCall['isFirstRegistration'],
  ) {
    const step = key === undefined ? undefined : scopeStorage.getStore()?.step;
    if (step) this.step = step;
  }

  /** Takes charge of a call's first message, whose reply target leads to this object. */
  adopt(message: Message, replyTo: ReplyTarget): void {
    message.sender = this;
    this.firstTarget = replyTo;
  }

  prepare(message: Message, row: CallTarget): boolean {
    const { key, lostError, retries } = this;
    const mode = this.modeAt(row, message.pattern);
    const isReplaced = this.isFirstRegistration?.(row.registration) === false;
    if (isReplaced || (lostError && !this.mayRetryAt(row, mode))) {
      this.mode = undefined;
      message.reply(lostError ?? new WorkerNotFoundError(message.name));
      return false;
    }
    if (mode !== this.mode) this.changeMode(message.name, mode);
    this.registration = row.registration;
    this.fence = row.fence;
    message.attempt = mode && {
      process: retries.process,
      sequence: this.sequence,
      oldestPending: this.pending?.first?.sequence ?? 0,
      isReadOnly: mode === 'readOnly',
      key,
      isRetry: lostError !== undefined,
      registration: row.registration,
    };
    return !this.step || this.isStepCurrent(this.step, message, row);
  }

  /**
   * Holds back or fails the call if a successor may have repeated its step. That repeat may have been refused, which leaves
   * the key unused, so this call would take effect after the task has recorded the refusal.
   */
  private isStepCurrent({ standing }: CallingStep, message: Message, { node }: CallTarget): boolean {
    if (standing === 'current') return true;
    if (standing === 'replaced') this.mode = undefined;
    message.reply(
      new NotHandledError(node, `the task that called "${message.name}" may have continued on another node`),
    );
    return false;
  }

  replied(message: Message, error: SwarmError | undefined, answer: Body | undefined): void {
    if (this.mode && error instanceof NodeUnavailableError && this.retry(message, error)) return;
    this.leavePending(message.name);
    // An error that says "not handled" only speaks for the last attempt.
    const { lostError } = this;
    const outcome = lostError && (wasNotHandled(error) ? lostError : errorOfRetry(message, error, lostError));
    this.caller.replied(message, outcome ?? error, answer, undefined);
  }

  private retry(message: Message, error: NodeUnavailableError): boolean {
    if (!(error instanceof NotHandledError)) {
      this.lostError = error;
      this.needsRecord ||= this.mode === 'recorded';
      const isExcused = error instanceof ConflictLostError && this.lostConflicts++ === 0;
      this.suspectFence = isExcused ? undefined : this.fence;
    }
    const { deadline, timeoutMs, workerType } = message;
    const replyTo = this.lostError ? this : this.firstTarget;
    const retry = message.copy({ hops: 0, deadline, timeoutMs, replyTo });
    retry.attempt = message.attempt;
    if (!this.lostError && workerType !== undefined) retry.workerType = workerType;
    return this.retries.resend(retry, backoffMs(RETRY_MS, this.retryCount++, RETRY_MAX_MS));
  }

  private modeAt({ node, type, isPinned }: CallTarget, pattern: string): RetryMode | undefined {
    if (this.key !== undefined) return 'recorded';
    // A `registerLocal` object doesn't outlive its node, whatever its class declares.
    return isPinned ? undefined : this.retries.handlers.modeOf(node, type, pattern);
  }

  private mayRetryAt(row: CallTarget, mode: RetryMode | undefined): boolean {
    if (this.suspectFence !== undefined && this.suspectFence !== row.fence) {
      // If an older activation is back, it was only paused, so one fault would count twice.
      if (row.fence > this.suspectFence) this.lostActivations++;
      this.suspectFence = undefined;
    }
    return (
      row.registration === this.registration &&
      this.lostActivations < MAX_LOST_ACTIVATIONS &&
      (mode === 'recorded' || !this.needsRecord)
    );
  }

  /** Starts over as a new call. No earlier attempt has changed the state. */
  private changeMode(name: string, mode: RetryMode | undefined): void {
    this.leavePending(name);
    this.mode = mode;
    this.sequence = this.retries.nextSequence();
    if (mode === 'recorded') this.pending = this.retries.addPending(name, this);
  }

  private leavePending(name: string): void {
    if (this.pending) this.retries.removePending(name, this, this.pending);
    this.pending = undefined;
  }
}

/**
 * Returns an error if an attempt was sent to an earlier registration of its worker's name. That registration may have
 * handled another attempt of the same call, for example while this one was waiting at a paused node.
 */
export function otherRegistrationError(
  self: NodeId,
  { name, attempt, sender }: Message,
  row: CallTarget,
): SwarmError | undefined {
  if (attempt?.registration === undefined || attempt.registration === row.registration) return undefined;
  if (attempt.isRetry) return new WorkerNotFoundError(name);
  // Only the caller's node knows whether there was another attempt.
  return sender
    ? undefined
    : new NotHandledError(self, `"${name}" was registered again before it got the call`);
}
