// Queues one worker's messages and dispatches them in arrival order, up to the class's `concurrency`. A
// message is refused if there's no room for it or it can't be answered in time, and dropped if its caller has
// timed out (guarantees P2 and P7).
import {
  appendItem,
  type LinkedItem,
  LinkedList,
  removeItem,
} from '../../../common/collections/linked-list.js';
import type { Runtime, Timer } from '../../../common/runtime/runtime.interface.js';
import { isPromise } from '../../../common/runtime/thenables.js';
import { isOnTime, overloadAtStart, overloadOnArrival, type Queue, recordWait } from './admission.js';
import { Backlog } from './backlog.js';
import { type MailboxMemory, MAX_MAILBOX_BYTES } from './mailbox-memory.js';
import type { MailboxScheduler } from './mailbox-scheduler.js';
import type { Message } from './message.js';
import type { Overload } from './overload.js';

/** Minimum number of handled messages before the queue array is compacted. */
const MIN_HANDLED_TO_COMPACT = 256;

/**
 * Maximum number of messages that a mailbox handles before the next mailbox runs. At this size, the switching
 * cost is negligible.
 */
const MAX_MESSAGES_PER_RUN = 128;

/** How often to remove expired messages that are stuck behind a running handler. */
const EXPIRY_INTERVAL_MS = 1_000;

/** Shorter waits are neither measured nor checked, which keeps that work off the path of most calls. */
const BACKLOG_WAIT_MS = 10;

/** What all mailboxes of a node share. */
export interface MailboxParts {
  readonly runtime: Runtime;
  readonly mailboxScheduler: MailboxScheduler;
  readonly mailboxMemory: MailboxMemory;
}

/** What `Mailbox` needs from its activation. */
export interface MailboxOwner {
  readonly concurrency: number;
  readonly limit: number;
  /** True if `handle` only passes messages on to another mailbox, so a new one doesn't wait for the scheduler. */
  readonly isImmediate?: boolean;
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
  /** Replies to a message that won't be handled. */
  refuse(message: Message, overload: Overload): void;
  /**
   * True if the worker may have handled, or is handling, an earlier attempt of the call or a call with the same
   * idempotency key. If such a message is dispatched with `overload` set, the owner refuses it unless it finds a record.
   */
  mayHaveRecord(message: Message): boolean;
  /** Called before and after each run of messages. Between the messages of a run, no timer or listener can act. */
  otherCodeRuns?(): void;
  /** Called when the last running handler has finished. */
  becameIdle(): void;
}

export class Mailbox implements Queue {
  runningHandlers = 0;
  /** The number of queued messages. */
  size = 0;
  /** Set while messages have to wait. */
  backlog: Backlog | undefined;
  /** The queue. It's allocated only while messages are waiting, because most mailboxes are empty. */
  private waiting: Array<Message | undefined> | undefined;
  /** Index of the next message in `waiting`. */
  private head = 0;
  /** The pattern of the handler that started last, or its reminder. Only set while a handler is running. */
  private latest: string | { readonly pattern: string } | undefined;
  /** The messages of the asynchronous handlers that are running. Their own links belong to their keepers. */
  private running: LinkedList<LinkedItem & { readonly message: Message }> | undefined;
  private isScheduled = false;
  private isClosed = false;
  /** Periodically removes expired messages while the mailbox is blocked. */
  private expiryTimer: Timer | undefined;

  constructor(
    private readonly owner: MailboxOwner,
    readonly parts: MailboxParts,
  ) {}

  /** When the oldest queued message arrived, or `Infinity`. The placeholder for reminders has no such time. */
  get oldestSince(): number {
    for (let at = this.head; this.waiting && at < this.waiting.length; at++) {
      const { since } = this.waiting[at]!;
      if (since > 0) return since;
    }
    return Infinity;
  }

  get runningCalls(): Message[] {
    return this.running?.items().flatMap(({ message }) => (message.kind === 'call' ? message : [])) ?? [];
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

  /** Names the handler that the queued messages are waiting for, if they are, such as `handler "pay"`. */
  get awaitedHandler(): string | undefined {
    const { latest } = this;
    // The reminders' placeholder has no pattern.
    if (!this.isOccupied || !latest) return undefined;
    return typeof latest === 'string' ? `handler "${latest}"` : `reminder "${latest.pattern}"`;
  }

  get delayReason(): string | undefined {
    const handler = this.awaitedHandler;
    return handler && `it was waiting in the mailbox for the ${handler} to finish`;
  }

  /** Called with the pattern or the reminder that the dispatched message stands for. */
  nameHandler(handler: string | { readonly pattern: string }): void {
    this.latest = handler;
  }

  /** Queues a message that has just arrived, or refuses it. */
  admit(message: Message): void {
    // A retry's first attempt may still hold a place.
    const overload = message.attempt?.isRetry ? undefined : this.overloadFor(message);
    if (overload) {
      if (!this.mayBeRepeat(message) || this.size >= 2 * Math.max(this.owner.limit, 1))
        return this.owner.refuse(message, overload);
      message.overload = overload;
    }
    if (this.push(message)) return undefined;
    return this.owner.refuse(message, this.limitReached('mailbox-bytes', MAX_MAILBOX_BYTES, message));
  }

  /** Queues a message, however long the queue is. Returns false if the mailbox is closed, or is out of memory. */
  push(message: Message): boolean {
    if (this.isClosed) return false;
    const { mailboxMemory: memory } = this.parts;
    if (!memory.reserve(message, memory.isScarce ? this.ensureBacklog().bytes : 0)) return false;
    this.backlog?.add(message);
    this.waiting ??= [];
    this.waiting.push(message);
    this.size++;
    message.queuedIn = this;
    this.schedule();
    if (!this.isScheduled) this.expireLater();
    return true;
  }

  /** Makes a queued message the next one, after `ahead` others. Does nothing if it isn't queued. */
  moveToFront(message: Message, ahead = 0): void {
    const { waiting } = this;
    const at = waiting?.lastIndexOf(message) ?? -1;
    const to = this.head + ahead;
    if (at > to) waiting!.splice(to, 0, ...waiting!.splice(at, 1));
  }

  /** Returns the queued message that has `ahead` others in front of it. */
  peek(ahead: number): Message | undefined {
    return this.waiting?.[this.head + ahead];
  }

  /** Schedules queued messages to be handled after the caller has returned. */
  schedule(): void {
    if (this.isScheduled || !this.canHandleNext) return;
    this.isScheduled = true;
    if (this.owner.isImmediate) this.handleWaiting(false);
    else this.parts.mailboxScheduler.add(this);
  }

  /** Starts handling queued messages synchronously. */
  handleNow(): void {
    if (this.isScheduled || !this.canHandleNext) return;
    this.isScheduled = true;
    this.handleWaiting();
  }

  /** Handles as many messages as currently allowed. Called by the scheduler. */
  handleWaiting(mayYield = true): void {
    const { runtime, mailboxScheduler: scheduler } = this.parts;
    this.owner.otherCodeRuns?.();
    for (let run = 0; this.canHandleNext; run++) {
      const now = runtime.now();
      if (!this.owner.mayDispatch(now, this.waiting![this.head]!)) break;
      if (run === MAX_MESSAGES_PER_RUN || (scheduler.mustYield(now) && mayYield)) {
        this.compact();
        this.owner.otherCodeRuns?.();
        // Go to the back of the line, so that a mailbox that is never empty can't starve the others.
        return run > 0 ? scheduler.add(this) : scheduler.yieldToEventLoop(this);
      }
      const message = this.shift();
      if (message) this.dispatch(message, now);
    }
    this.compact();
    this.owner.otherCodeRuns?.();
    this.isScheduled = false;
    if (this.size > 0) this.expireLater();
    else if (this.backlog) this.queueEmptied(this.backlog);
  }

  /** Stops accepting messages, and returns the queued ones. */
  close(): Message[] {
    this.isClosed = true;
    this.expiryTimer?.cancel();
    const { waitingMessages } = this;
    for (const message of waitingMessages) this.release(message);
    this.waiting = this.backlog = undefined;
    this.head = this.size = 0;
    return waitingMessages;
  }

  private overloadFor(message: Message): Overload | undefined {
    if (this.isFull) return this.limitReached('mailbox-limit', this.size, message);
    const { mailboxScheduler: scheduler, mailboxMemory: memory } = this.parts;
    const mayWait = this.backlog !== undefined || scheduler.takesLongerThan(BACKLOG_WAIT_MS, memory.size);
    return mayWait ? overloadOnArrival(this, message) : undefined;
  }

  private limitReached(reason: Overload['reason'], limit: number, { since }: Message): Overload {
    return { reason, limit, waitMs: this.backlog?.waitMs(since) ?? 0 };
  }

  /** True if refusing the message now could deny a change that an earlier call with its key has made, or will make. */
  private mayBeRepeat(message: Message): boolean {
    const key = message.attempt?.key;
    return key !== undefined && (this.owner.mayHaveRecord(message) || this.ensureBacklog().hasKey(key));
  }

  private ensureBacklog(): Backlog {
    if (this.backlog) return this.backlog;
    // The timer drops the backlog if no message comes to do so.
    this.expireLater();
    return (this.backlog = new Backlog(this.owner.concurrency, this.waitingMessages));
  }

  private queueEmptied(backlog: Backlog): void {
    if (this.isOccupied) return;
    backlog.ranDry();
    if (!this.isBusy && !backlog.outlastsQueue(this.parts.runtime.now())) this.backlog = undefined;
  }

  private release(message: Message): void {
    this.parts.mailboxMemory.release(message);
    this.backlog?.remove(message);
  }

  private expireLater(): void {
    this.expiryTimer ??= this.parts.runtime.after(EXPIRY_INTERVAL_MS, () => {
      this.expiryTimer = undefined;
      this.expire();
      if (this.backlog && this.size === 0) this.queueEmptied(this.backlog);
      if (this.size > 0 || this.backlog) this.expireLater();
    });
  }

  /**
   * Removes expired messages. If they stayed queued behind a hung handler, they would use up memory that all
   * of the node's mailboxes share.
   */
  private expire(): void {
    const now = this.parts.runtime.now();
    const { waitingMessages } = this;
    const expired = waitingMessages.filter(({ deadline }) => now > deadline);
    if (expired.length === 0) return;
    this.waiting = waitingMessages.filter(({ deadline }) => now <= deadline);
    this.size = this.waiting.length;
    this.head = 0;
    this.compact();
    for (const message of expired) {
      this.release(message);
      recordWait(this, message, now);
      this.owner.expired(message);
    }
  }

  get waitingMessages(): Message[] {
    return (this.waiting?.slice(this.head) ?? []) as Message[];
  }

  private get canHandleNext(): boolean {
    return this.size > 0 && (this.runningHandlers === 0 || !this.isOccupied);
  }

  /** Removes and returns the next message. `compact` reclaims its array slot later. */
  private shift(): Message | undefined {
    const { waiting, head } = this;
    if (!waiting) return undefined;
    const message = waiting[head];
    waiting[head] = undefined;
    this.head++;
    this.size--;
    return message;
  }

  private dispatch(message: Message, now: number): void {
    this.release(message);
    if (!this.mayStart(message, now)) return this.parts.mailboxScheduler.messageDropped();
    // This attempt's link is gone, so only the retry can return the reply. It could expire at the back of the queue.
    const retry = this.backlog?.retryOf(message);
    if (retry) this.moveToFront(retry);
    this.runningHandlers++;
    this.latest = message.pattern;
    message.queuedIn = undefined;
    const work = this.owner.handle(message, now);
    if (!isPromise(work)) return this.handlerEnded();
    this.parts.mailboxScheduler.handlerSuspended();
    const item = { message, previous: undefined, next: undefined };
    appendItem((this.running ??= new LinkedList()), item);
    const handleNext = (): void => {
      removeItem(item);
      this.parts.mailboxScheduler.handlerFinished();
      this.handlerEnded();
      this.handleNow();
    };
    void work.then(handleNext, handleNext);
    return undefined;
  }

  /** Returns false if it has failed the message, because its reply would come too late. */
  private mayStart(message: Message, now: number): boolean {
    if (now > message.deadline) {
      recordWait(this, message, now);
      this.owner.expired(message);
      return false;
    }
    // A placeholder has no time of arrival, and an outbox message can go ahead of older ones.
    const since = this.backlog ? Math.min(message.since, this.oldestSince) : message.since;
    const hasWaited = since > 0 ? now - since >= BACKLOG_WAIT_MS : this.backlog !== undefined;
    if (!hasWaited && !this.backlog?.isOverloaded && !message.overload) {
      // The worker has caught up, even if its next call always arrives before it's idle.
      this.backlog = undefined;
      return true;
    }
    // There's no queue to predict, for example if a group message has only waited for the other members.
    if (this.size === 0 && !this.backlog && !message.overload && isOnTime(this, message, now)) return true;
    const backlog = this.ensureBacklog();
    recordWait(this, message, now);
    const overload = message.overload ?? overloadAtStart(this, backlog, message, now);
    if (overload && !this.owner.mayHaveRecord(message)) {
      this.owner.refuse(message, overload);
      return false;
    }
    if (overload) message.overload = overload;
    backlog.started(message, now);
    return true;
  }

  private handlerEnded(): void {
    this.runningHandlers--;
    if (this.backlog && this.size === 0) this.queueEmptied(this.backlog);
    if (this.runningHandlers > 0) return;
    this.latest = this.running = undefined;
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
