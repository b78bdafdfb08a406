// A delivery can wait, and a caller can't. So deliveries have a queue of their own, and only one of them is in the
// worker's mailbox at a time. It keeps its place in the order of arrival, unless that queue has a backlog.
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

export class DeliveryQueue implements MailboxOwner {
  readonly concurrency = 1;
  readonly mailbox: Mailbox;
  /** The delivery that is in the worker's mailbox, or running. */
  private current: Message | undefined;
  /** The monotonic time until which the next delivery goes first. */
  private turnEnd = -Infinity;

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
    if (this.turnEnd <= message.since) this.turnEnd = this.owner.hosted.parts.runtime.now() + TURN_MS;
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
    const later = this.arrivalsAfter(message, now);
    // Its wait so far says nothing about that of callers.
    message.since = now;
    if (!mailbox.push(message)) this.refuse(message, { reason: 'node', limit: mailbox.size, waitMs: 0 });
    else if (later) mailbox.moveToFront(message, later[0] ?? message);
    else if (now < this.turnEnd) mailbox.moveToFront(message);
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

  /** Returns the messages in the worker's mailbox that must wait for a delivery, or `undefined` during a backlog. */
  private arrivalsAfter(delivery: Message, now: number): Message[] | undefined {
    const canWait = ({ kind, timeoutMs }: Message): boolean =>
      kind !== 'call' || now - delivery.since < BACKLOG_WAIT_SHARE * timeoutMs;
    if (this.mailbox.size >= BACKLOG_SIZE || !canWait(delivery)) return undefined;
    const later = this.owner.mailbox.waitingMessages.filter(({ since }) => since > delivery.since);
    return later.every(canWait) ? later : undefined;
  }

  private release(message: Message): void {
    if (this.current !== message) return;
    this.current = undefined;
    this.mailbox.handleNow();
  }
}
