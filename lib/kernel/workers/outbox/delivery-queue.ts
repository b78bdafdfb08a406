// A delivery can wait, and a caller can't. So deliveries have a queue of their own, and only one of them is in the
// worker's mailbox at a time. It keeps its place in the order of arrival, but later messages can overtake a backlog.
import type { OwningActivation } from '../handlers/owning-activation.interface.js';
import { Mailbox, type MailboxOwner } from '../mailbox/mailbox.js';
import type { Message } from '../mailbox/message.js';
import { type Overload, overloadError } from '../mailbox/overload.js';

/** How long deliveries follow each other before the waiting callers are served. One per turn couldn't keep up with those. */
const TURN_MS = 50;
/** This many waiting deliveries are a backlog. */
const BACKLOG_SIZE = 8;
/** So is a wait of this share of a call's timeout. */
const BACKLOG_WAIT_SHARE = 0.2;

/** Dispatches without a delay, in which the worker could handle a later message. */
class ImmediateMailbox extends Mailbox {
  override schedule(): void {
    this.handleNow();
  }
}

export class DeliveryQueue implements MailboxOwner {
  readonly concurrency = 1;
  readonly mailbox: Mailbox;
  /** The delivery that is in the worker's mailbox, or running. */
  private current: Message | undefined;
  /** The monotonic time until which the next delivery keeps its place even in a backlog. */
  private turnEnd = -Infinity;

  /** @param missed called for a delivery that is refused or expires in this queue */
  constructor(
    private readonly owner: OwningActivation,
    private readonly missed: (message: Message) => void,
  ) {
    this.mailbox = new ImmediateMailbox(this, owner.hosted.parts);
  }

  /** Replies that wait for a save count toward `mailboxLimit`, so deliveries leave half of it to callers. */
  get limit(): number {
    const { limit, durable } = this.owner;
    return Math.max(Math.ceil((limit - durable!.waitingCount) / 2), 1);
  }

  /** Called when the worker's mailbox dispatches a delivery. */
  run(message: Message, receive: () => Promise<void> | void): Promise<void> | void {
    // The wait for earlier messages doesn't count toward a turn.
    const leftMs = this.turnEnd - message.since;
    this.turnEnd = this.owner.hosted.parts.runtime.now() + (leftMs > 0 ? leftMs : TURN_MS);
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
    const later = mailbox.waitingMessages.filter(({ arrival = 0 }) => arrival > message.arrival!);
    const keepsPlace = now < this.turnEnd || !this.isBacklog(now - message.since, [message, ...later]);
    // Its wait so far says nothing about that of callers.
    message.since = now;
    if (!mailbox.push(message)) this.refuse(message, { reason: 'node', limit: mailbox.size, waitMs: 0 });
    else if (keepsPlace && later[0]) mailbox.moveToFront(message, later[0]);
  }

  /** Merges the waiting deliveries into the messages from the worker's mailbox, in the order of arrival. */
  close(queued: readonly Message[]): Message[] {
    const deliveries = [...queued.filter((one) => one === this.current), ...this.mailbox.close()].reverse();
    const merged: Message[] = [];
    for (const message of queued) {
      while ((deliveries.at(-1)?.arrival ?? Infinity) < (message.arrival ?? 0))
        merged.push(deliveries.pop()!);
      if (message !== this.current) merged.push(message);
    }
    return merged.concat(deliveries.reverse());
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

  private isBacklog(waitMs: number, waiting: readonly Message[]): boolean {
    if (this.mailbox.size >= BACKLOG_SIZE) return true;
    return waiting.some(({ kind, timeoutMs }) => kind === 'call' && waitMs >= BACKLOG_WAIT_SHARE * timeoutMs);
  }

  private release(message: Message): void {
    if (this.current !== message) return;
    this.current = undefined;
    this.mailbox.handleNow();
  }
}
