// A delivery can wait, and a caller can't. So deliveries have a queue of their own, and only one of them is in the
// worker's mailbox at a time. It keeps its place in the order of arrival, but later calls can overtake a backlog.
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
    this.ahead = this.placeOf(message, now);
    // Its wait so far says nothing about that of callers.
    message.since = now;
    if (!mailbox.push(message)) this.refuse(message, { reason: 'node', limit: mailbox.size, waitMs: 0 });
    else mailbox.moveToFront(message, this.ahead);
  }

  /** Merges the waiting deliveries into the messages from the worker's mailbox, in the order of arrival. */
  close(queued: readonly Message[]): Message[] {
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
  private placeOf(delivery: Message, now: number): number {
    const { mailbox } = this.owner;
    const isInTurn = now < this.turnEnd;
    let place = 0;
    for (let at = 0; at < mailbox.size; at++) {
      const { arrival = 0, turn } = mailbox.peek(at)!;
      if (arrival > delivery.arrival!) break;
      if (!turn || !isInTurn) place = at + 1;
    }
    if (isInTurn || !this.isBacklog(delivery, now)) return place;
    // Casts have no timeout, so they only go first if a call is behind them.
    return Math.max(place, mailbox.waitingMessages.findLastIndex(({ kind }) => kind === 'call') + 1);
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
    this.mailbox.handleNow();
  }
}
