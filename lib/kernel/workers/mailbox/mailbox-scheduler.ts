import { MicrotaskBudget } from '../../../common/runtime/microtask-budget.js';
import { NodeAsyncContext } from '../../../common/runtime/node-async-context.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';

interface ScheduledMailbox {
  handleWaiting(): void;
}

/**
 * Runs a node's non-empty mailboxes in a microtask, after the sending code has returned. All mailboxes share
 * one microtask, because scheduling one costs as much as handling a message. Handlers run in the node's async
 * context instead of the first sender's.
 *
 * Code that keeps calling local workers would never leave the microtask queue, so the scheduler yields to the
 * event loop when its time budget is spent. Otherwise, the node would stop reading its sockets, and its peers
 * would declare it dead.
 */
export class MailboxScheduler {
  private waiting: ScheduledMailbox[] = [];
  /** Mailboxes that have yielded to the event loop and will continue on the next tick. */
  private interrupted: ScheduledMailbox[] = [];
  private readonly budget: MicrotaskBudget;
  private readonly run = (): void => this.context.runInAsyncScope(this.runAll, this);
  private readonly continueInterrupted = (): void => {
    this.budget.reset(this.runtime.now());
    this.waiting = [...this.interrupted, ...this.waiting];
    this.interrupted = [];
    this.run();
  };

  constructor(
    private readonly runtime: Pick<Runtime, 'now' | 'defer' | 'soon'>,
    private readonly context = new NodeAsyncContext(),
  ) {
    this.budget = new MicrotaskBudget(runtime.now());
  }

  add(mailbox: ScheduledMailbox): void {
    if (this.waiting.push(mailbox) === 1) this.runtime.soon(this.run);
  }

  /** True if a mailbox must call `yieldToEventLoop` before handling its next message. */
  mustYield(now: number): boolean {
    return this.interrupted.length > 0 || this.budget.isSpent(now);
  }

  /** Continues the mailbox on the next tick, after any mailboxes that yielded earlier. */
  yieldToEventLoop(mailbox: ScheduledMailbox): void {
    if (this.interrupted.push(mailbox) === 1) this.runtime.defer(this.continueInterrupted);
  }

  private runAll(): void {
    const { waiting } = this;
    this.waiting = [];
    let next = 0;
    try {
      while (next < waiting.length) waiting[next++]?.handleWaiting();
    } finally {
      // If a mailbox threw, reschedule the remaining ones.
      while (next < waiting.length) this.add(waiting[next++]!);
    }
  }
}
