// Sends the replies of one worker type. Under a lease, a reply is valid only until the lease expires, and a stale
// activation's reply becomes an error (guarantee P2).
import { NodeUnavailableError, type SwarmError } from '../../../common/errors/index.js';
import type { PayloadCodec } from '../../../common/payload/payload.interface.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { Body, Message } from '../mailbox/message.js';
import { DelayedReplies, type LeaseServices } from './delayed-replies.js';
import type { LeaseGate } from './lease-gate.js';
import { type ActivationStatus, whyStale } from './stale-activation.js';

/** See `ActivationParts`. */
interface ReplyParts {
  readonly runtime: Runtime;
  readonly codec: PayloadCodec;
  readonly maxPayloadBytes: number;
  readonly services: LeaseServices;
}

export class LeasedReplies {
  private readonly delayed: DelayedReplies;

  constructor(
    private readonly gate: LeaseGate,
    private readonly parts: ReplyParts,
  ) {
    this.delayed = new DelayedReplies(gate, parts.runtime, parts.services);
  }

  /**
   * Replies to a message whose handler has finished. Checks the current lease, which may have been renewed
   * since the handler started.
   */
  send(
    from: ActivationStatus,
    message: Message,
    error: SwarmError | undefined,
    answer: Body | undefined,
  ): void {
    const { gate, parts } = this;
    if (!gate.underLease || message.kind !== 'call') return message.reply(error, answer);
    const now = parts.runtime.now();
    const why = whyStale(from, now, 'message', false);
    if (why === undefined) {
      const { openUntil } = gate;
      if (openUntil === Infinity) return message.reply(error, answer);
      // A local caller receives the reply immediately, so it can't expire in transit.
      if (message.from === parts.services.node || !this.delayed.expiresSoon(now))
        return message.reply(error, answer, openUntil);
      return this.sendAfterRenewal(from, message, error, answer, now);
    }
    const reason = `"${message.name}" ${why}: the message may or may not have been handled`;
    return message.reply(new NodeUnavailableError(parts.services.node, reason), undefined);
  }

  leaseChanged(): void {
    this.delayed.leaseChanged();
  }

  /** Copies the reply, because the worker could mutate the object before the lease is renewed. */
  private sendAfterRenewal(
    from: ActivationStatus,
    message: Message,
    error: SwarmError | undefined,
    answer: Body | undefined,
    now: number,
  ): void {
    const { gate, parts } = this;
    const { openUntil } = gate;
    const rules = { root: 'answer', instances: 'reply', maxBytes: parts.maxPayloadBytes } as const;
    let copy = answer;
    try {
      if (answer && 'value' in answer) copy = { value: parts.codec.copy(answer.value, rules) };
    } catch (failure) {
      return this.send(from, message, failure as SwarmError, undefined);
    }
    return this.delayed.delay(message.deadline, now, () =>
      message.reply(error, copy, this.validityOf(from, openUntil)),
    );
  }

  /**
   * Returns the expiration time of a reply that was produced under a lease ending at `until`. A renewal
   * extends it, unless the activation is stale.
   */
  private validityOf(from: ActivationStatus, until: number): number | undefined {
    const { openUntil } = this.gate;
    if (whyStale(from, this.parts.runtime.now(), 'message', false) !== undefined) return until;
    return openUntil === Infinity ? undefined : Math.max(until, openUntil);
  }
}
