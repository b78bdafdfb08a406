// Queues one worker's messages and dispatches them in arrival order, up to the class's `concurrency`. A
// message is rejected if the mailbox or the node's mailbox memory is full, and dropped if its caller has
// timed out (guarantees P2 and P7).
import type { Runtime, Timer } from '../../../common/runtime/runtime.interface.js';
import type { MailboxMemory } from './mailbox-memory.js';
import type { MailboxScheduler } from './mailbox-scheduler.js';
import type { Message } from './message.js';

/** Minimum number of handled messages before the queue array is compacted. */
const MIN_HANDLED_TO_COMPACT = 256;

/**
 * Maximum number of messages that a mailbox handles before the next mailbox runs. At this size, the switching
 * cost is negligible.
 */
const MAX_MESSAGES_PER_RUN = 128;

/** How often to remove expired messages that are stuck behind a running handler. */
const EXPIRY_INTERVAL_MS = 1_000;

/** What `Mailbox` needs from its activation. */
export interface MailboxOwner {
  readonly concurrency: number;
  readonly limit: number;
  /**
   * Returns true if the next message may be handled. Otherwise, the owner must call `schedule` or `handleNow`
   * once messages are allowed again.
   */
  mayDispatch(now: number, next: Message): boolean;
  /**
   * Runs the message's handler. If this method returns a promise, the promise resolves when the handler no
   * longer counts toward `concurrency`, and never rejects.
   */
  handle(message: Message, now: number): Promise<void> | void;
  /** Called when a message's caller timed out before the message was handled. */
  expired(message: Message): void;
  /** Called when the last running handler has finished. */
  becameIdle(): void;
}

export class Mailbox {
  /** The queue. It's allocated only while messages are waiting, because most mailboxes are empty. */
  private waiting: Array<Message | undefined> | undefined;
  /** Index of the next message in `waiting`. */
  private head = 0;
  private runningHandlers = 0;
  /** The pattern of the handler that started last, or its reminder. Only set while a handler is running. */
  private latest: string | { readonly pattern: string } | undefined;
  private isScheduled = false;
  private isClosed = false;
  /** Periodically removes expired messages while the mailbox is blocked. */
  private expiryTimer: Timer | undefined;

  constructor(
    private readonly owner: MailboxOwner,
    private readonly runtime: Runtime,
    private readonly scheduler: MailboxScheduler,
    private readonly memory: MailboxMemory,
  ) {}

  /** The number of queued messages. */
  get size(): number {
    return this.waiting ? this.waiting.length - this.head : 0;
  }

  /** When the oldest queued message arrived, or `Infinity`. The placeholder for reminders has no such time. */
  get oldestSince(): number {
    for (let at = this.head; this.waiting && at < this.waiting.length; at++) {
      const { since } = this.waiting[at]!;
      if (since > 0) return since;
    }
    return Infinity;
  }

  get isFull(): boolean {
    return this.size >= this.owner.limit;
  }

  get isBusy(): boolean {
    return this.runningHandlers > 0;
  }

  /** True if the number of running handlers has reached the class's `concurrency`. */
  get isOccupied(): boolean {
    return this.runningHandlers >= this.owner.concurrency;
  }

  /** Names the handler that the queued messages are waiting for, if they are. */
  get delayReason(): string | undefined {
    const { latest } = this;
    // The reminders' placeholder has no pattern.
    if (!this.isOccupied || !latest) return undefined;
    const handler = typeof latest === 'string' ? `handler "${latest}"` : `reminder "${latest.pattern}"`;
    return `it was waiting in the mailbox for the ${handler} to finish`;
  }

  /** Called when the dispatched placeholder runs one of its reminders. */
  reminderStarts(reminder: { readonly pattern: string }): void {
    this.latest = reminder;
  }

  /**
   * Queues a message. Returns false if the mailbox is full or closed, or if the node's mailbox memory is
   * full.
   */
  push(message: Message, ignoresLimit = false): boolean {
    if (this.isClosed || (this.isFull && !ignoresLimit) || !this.memory.reserve(message)) return false;
    this.waiting ??= [];
    this.waiting.push(message);
    message.queuedIn = this;
    if (this.canHandleNext) this.schedule();
    else this.expireLater();
    return true;
  }

  /** Schedules queued messages to be handled after the caller has returned. */
  schedule(): void {
    if (this.isScheduled || !this.canHandleNext) return;
    this.isScheduled = true;
    this.scheduler.add(this);
  }

  /** Starts handling queued messages synchronously. */
  handleNow(): void {
    if (this.isScheduled || !this.canHandleNext) return;
    this.isScheduled = true;
    this.handleWaiting();
  }

  /** Handles as many messages as currently allowed. Called by the scheduler. */
  handleWaiting(): void {
    for (let run = 0; this.canHandleNext; run++) {
      const now = this.runtime.now();
      if (!this.owner.mayDispatch(now, this.waiting![this.head]!)) break;
      if (run === MAX_MESSAGES_PER_RUN || this.scheduler.mustYield(now)) {
        this.compact();
        // Go to the back of the line, so that a mailbox that is never empty can't starve the others.
        return run > 0 ? this.scheduler.add(this) : this.scheduler.yieldToEventLoop(this);
      }
      const message = this.shift();
      if (message) this.dispatch(message, now);
    }
    this.compact();
    this.isScheduled = false;
    if (this.size > 0) this.expireLater();
  }

  /** Stops accepting messages, and returns the queued ones. */
  close(): Message[] {
    this.isClosed = true;
    this.expiryTimer?.cancel();
    const { waitingMessages } = this;
    for (const message of waitingMessages) this.memory.release(message);
    this.waiting = undefined;
    this.head = 0;
    return waitingMessages;
  }

  private expireLater(): void {
    this.expiryTimer ??= this.runtime.after(EXPIRY_INTERVAL_MS, () => {
      this.expiryTimer = undefined;
      this.expire();
      if (this.size > 0) this.expireLater();
    });
  }

  /**
   * Removes expired messages. If they stayed queued behind a hung handler, they would use up memory that all
   * of the node's mailboxes share.
   */
  private expire(): void {
    const now = this.runtime.now();
    const { waitingMessages } = this;
    const expired = waitingMessages.filter(({ deadline }) => now > deadline);
    if (expired.length === 0) return;
    this.waiting = waitingMessages.filter(({ deadline }) => now <= deadline);
    this.head = 0;
    this.compact();
    for (const message of expired) {
      this.memory.release(message);
      this.owner.expired(message);
    }
  }

  private get waitingMessages(): Message[] {
    return (this.waiting?.slice(this.head) ?? []) as Message[];
  }

  private get canHandleNext(): boolean {
    return this.size > 0 && !this.isOccupied;
  }

  /** Removes and returns the next message. `compact` reclaims its array slot later. */
  private shift(): Message | undefined {
    const { waiting, head } = this;
    if (!waiting) return undefined;
    const message = waiting[head];
    waiting[head] = undefined;
    this.head++;
    return message;
  }

  private dispatch(message: Message, now: number): void {
    this.memory.release(message);
    if (now > message.deadline) return this.owner.expired(message);
    this.runningHandlers++;
    this.latest = message.pattern;
    message.queuedIn = undefined;
    const work = this.owner.handle(message, now);
    if (!(work instanceof Promise)) return this.handlerEnded();
    const handleNext = (): void => {
      this.handlerEnded();
      this.handleNow();
    };
    void work.then(handleNext, handleNext);
    return undefined;
  }

  private handlerEnded(): void {
    this.runningHandlers--;
    if (this.runningHandlers > 0) return;
    this.latest = undefined;
    this.owner.becameIdle();
  }

  /**
   * Reclaims the array slots of handled messages. A non-empty array is copied only once most of it has been
   * handled, which keeps the amortized cost constant.
   */
  private compact(): void {
    if (this.size === 0) this.waiting = undefined;
    else if (this.head > Math.max(MIN_HANDLED_TO_COMPACT, this.size))
      this.waiting = this.waiting?.slice(this.head);
    else return;
    this.head = 0;
  }
}
