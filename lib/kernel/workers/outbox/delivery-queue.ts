// A delivery can wait, and a caller can't. So deliveries have a queue of their own, and only one of them is in the
// worker's mailbox at a time. It keeps its place in the order of arrival, but later calls can overtake a backlog.
import type { Timer } from '../../../common/runtime/runtime.interface.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { Mailbox, type MailboxOwner } from '../mailbox/mailbox.js';
import type { Message } from '../mailbox/message.js';
import { type Overload, overloadError } from '../mailbox/overload.js';

/** How long deliveries follow each other before the waiting callers are served. One per turn couldn't keep up with those. */
const TURN_MS = 50;
/** A turn grows to this share of the wait before it, or long rounds of calls would starve the deliveries. */
const TURN_SHARE = 0.25;
/** Calls wait for a turn's end, and one stall shouldn't lengthen it. So it's limited to this much per caller in a round. */
const TURN_MS_PER_CALLER = 25;
/** Smaller rounds count as this many callers. */
const MIN_CALLERS = 10;
/** More waiting deliveries than this are a backlog. */
const BACKLOG_SIZE = 3;
/** So is a wait of this share of a call's timeout. */
const BACKLOG_WAIT_SHARE = 0.2;
/** How often an overtaken delivery checks its place. The mailbox needs about this long for its first estimates. */
const REVIEW_MS = 500;

export class DeliveryQueue implements MailboxOwner {
  readonly concurrency = 1;
  readonly isImmediate = true;
  readonly mailbox: Mailbox;
  /** The delivery that is in the worker's mailbox, or running. */
  private current: Message | undefined;
  /** The monotonic time until which the next delivery keeps its place even in a backlog. */
  private turnEnd = -Infinity;
  /** The number of messages that were in front of `current`. */
  private ahead = 0;
  private reviewTimer: Timer | undefined;

  /** @param missed called for a delivery that is refused or expires in this queue */
  constructor(
    private readonly owner: OwningActivation,
    private readonly missed: (message: Message) => void,
  ) {
    this.mailbox = new Mailbox(this, owner.hosted.parts);
  }

  /** Replies that wait for a save count toward `mailboxLimit`, so deliveries leave half of it to callers. */
  get limit(): number {
    const { limit, durable } = this.owner;
    return Math.max(Math.ceil((limit - durable!.waitingCount) / 2), 1);
  }

  /** Called when the worker's mailbox dispatches a delivery. */
  run(message: Message, receive: () => Promise<void> | void): Promise<void> | void {
    const now = this.owner.hosted.parts.runtime.now();
    if (this.turnEnd <= message.since) this.turnEnd = now + this.turnMsAfter(now - message.since);
    // The wait for earlier messages doesn't count toward a turn.
    else if (this.ahead > 0) this.turnEnd += now - message.since;
    const work = receive();
    return work ? work.finally(() => this.release(message)) : this.release(message);
  }

  mayDispatch(): boolean {
    return !this.current;
  }

  handle(message: Message, now: number): void {
    const { mailbox } = this.owner;
    // The mailbox can also refuse it, or let it expire.
    if (!message.onReply(() => this.release(message))) return;
    this.current = message;
    const isOvertaken = now >= this.turnEnd && this.isBacklog(message, now);
    this.ahead = this.placeOf(message, now, isOvertaken);
    // Its wait so far says nothing about that of callers.
    message.since = now;
    if (!mailbox.push(message))
      return this.refuse(message, { reason: 'node', limit: mailbox.size, waitMs: 0 });
    mailbox.moveToFront(message, this.ahead);
    if (isOvertaken && this.ahead > 0) this.reviewLater(message);
  }

  /** Merges the waiting deliveries into the messages from the worker's mailbox, in the order of arrival. */
  close(queued: readonly Message[]): Message[] {
    this.reviewTimer?.cancel();
    const deliveries = [...queued.filter((one) => one === this.current), ...this.mailbox.close()];
    const merged: Message[] = [];
    let next = 0;
    for (const message of queued) {
      while ((deliveries[next]?.arrival ?? Infinity) < (message.arrival ?? 0))
        merged.push(deliveries[next++]!);
      if (message !== this.current) merged.push(message);
    }
    return merged.concat(deliveries.slice(next));
  }

  expired(message: Message): void {
    this.missed(message);
    this.owner.expired(message);
  }

  refuse(message: Message, overload: Overload): void {
    this.missed(message);
    message.reply(overloadError(this.owner.name, overload));
  }

  mayHaveRecord(): boolean {
    return false;
  }

  becameIdle(): void {}

  private turnMsAfter(waitMs: number): number {
    const callers = Math.max(Math.min(this.ahead, this.owner.mailbox.size), MIN_CALLERS);
    return Math.min(Math.max(TURN_MS, TURN_SHARE * waitMs), TURN_MS_PER_CALLER * callers);
  }

  /** Returns how many messages of the worker's mailbox go first. During a turn, placeholders for its own work don't. */
  private placeOf(delivery: Message, now: number, isOvertaken: boolean): number {
    const { mailbox } = this.owner;
    let place = 0;
    let isEarlier = true;
    let startsAt = now;
    for (let at = 0; at < mailbox.size; at++) {
      const message = mailbox.peek(at)!;
      isEarlier &&= (message.arrival ?? 0) < delivery.arrival!;
      if (message === delivery || !(isEarlier || isOvertaken)) break;
      if (isEarlier && (!message.turn || now >= this.turnEnd)) place = at + 1;
      if (startsAt > message.deadline) continue;
      // Casts have no timeout, so they only go first if that gets a call behind them its reply in time.
      if (isOvertaken && message.kind === 'call') place = at + 1;
      startsAt += mailbox.backlog?.handlerMs(message, 1) ?? 0;
    }
    return place;
  }

  private reviewLater(delivery: Message): void {
    const { mailbox, hosted } = this.owner;
    const { runtime } = hosted.parts;
    this.reviewTimer = runtime.after(REVIEW_MS, () => {
      if (delivery.queuedIn !== mailbox) return;
      mailbox.moveToFront(delivery, this.placeOf(delivery, runtime.now(), true));
      this.reviewLater(delivery);
    });
  }

  private isBacklog(delivery: Message, now: number): boolean {
    const isTooLongFor = ({ kind, timeoutMs }: Message): boolean =>
      kind === 'call' && now - delivery.since >= BACKLOG_WAIT_SHARE * timeoutMs;
    if (this.mailbox.size >= BACKLOG_SIZE || isTooLongFor(delivery)) return true;
    return this.owner.mailbox.waitingMessages.some(isTooLongFor);
  }

  private release(message: Message): void {
    if (this.current !== message) return;
    this.current = undefined;
    this.reviewTimer?.cancel();
    this.mailbox.handleNow();
  }
}
