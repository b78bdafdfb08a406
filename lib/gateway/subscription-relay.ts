// Passes a live query, a feed, or the members to a client. If the client falls behind, the relay unsubscribes, and
// subscribes again once the client has caught up, which yields the current result or a new snapshot. So a stalled
// client costs only its socket's buffer, however many subscriptions it has.
import { type Observable, Subscription } from 'rxjs';
import { MailboxFullError, WorkerNotFoundError } from '../common/errors/index.js';
import type { SharedValue } from '../kernel/streams/shared-item.js';
import type { StreamHandle } from '../kernel/streams/stream-observer.interface.js';
import { RELAY, type RelayOptions } from '../nest/services/open-stream.js';
import type { WorkerRef } from '../nest/services/worker-ref.interface.js';
import type { Controls, Exchange, Updates } from './exchange.interface.js';
import { overloaded } from './failures.js';
import { LiveSender } from './live-sender.js';

/** The unsent bytes up to which a client gets every event, because a new snapshot is usually larger than the events. */
const FEED_BACKLOG_BYTES = 4 * 1024 * 1024;

export class SubscriptionRelay implements Controls, Updates {
  private subscription = new Subscription();
  private handle: StreamHandle | undefined;
  private readonly live: LiveSender | undefined;
  private hasStarted: boolean;
  /** The size of the largest item. It's exempt from the backlog, or a large snapshot would cause the next one. */
  private largestBytes = 0;
  /** The listeners of `whenCurrent`. */
  private readonly listeners = new Set<() => void>();
  private isSyncing = false;

  constructor(
    private readonly exchange: Exchange,
    private readonly open: (ref: WorkerRef, options: RelayOptions) => Observable<unknown>,
  ) {
    this.hasStarted = exchange.frame.isRepeat;
    if (exchange.frame.kind === 'live') this.live = new LiveSender(exchange);
    this.subscribe();
  }

  whenCurrent(listener: () => void): void {
    this.listeners.add(listener);
    this.sync();
  }

  stopWaiting(listener: () => void): void {
    this.listeners.delete(listener);
  }

  cancel(): void {
    this.unsubscribe();
    this.exchange.sendQueue.stopWaiting(this.subscribe);
    this.notify(this.listeners);
  }

  private readonly subscribe = (): void => {
    const { exchange, hasStarted } = this;
    const { existing, ref } = exchange.session;
    const end = (error?: unknown): void => {
      this.live?.flush();
      if (!error || (hasStarted && error instanceof WorkerNotFoundError)) exchange.done();
      else exchange.fail(hasStarted && error instanceof MailboxFullError ? overloaded(error) : error);
    };
    // The first item can arrive before `subscribe` returns.
    const subscription = (this.subscription = new Subscription());
    subscription.add(
      this.open(hasStarted ? existing : ref, { [RELAY]: (handle) => (this.handle = handle) }).subscribe({
        next: (item) => subscription.closed || this.pass(item),
        error: end,
        complete: end,
      }),
    );
    this.sync();
  };

  private unsubscribe(): void {
    this.subscription.unsubscribe();
    this.live?.clear();
    this.handle = undefined;
    this.isSyncing = false;
  }

  private pass(item: unknown): void {
    const { exchange, live } = this;
    const { sendQueue } = exchange;
    this.hasStarted = true;
    if (live || (item as { type: string }).type === 'snapshot') exchange.session.checkIncarnation();
    if (live ? sendQueue.isBehind : sendQueue.unsentBytes > FEED_BACKLOG_BYTES + this.largestBytes) {
      this.unsubscribe();
      sendQueue.whenCaughtUp(this.subscribe);
    } else if (live) live.offer(item as SharedValue);
    else this.largestBytes = Math.max(this.largestBytes, exchange.item(item));
  }

  private sync(): void {
    const { handle, live } = this;
    if (!handle || this.isSyncing || this.listeners.size === 0) return;
    this.isSyncing = true;
    const due = [...this.listeners];
    handle.sync?.((isCurrent) => {
      const end = (): void => {
        if (isCurrent) this.notify(due);
        this.isSyncing = false;
        this.sync();
      };
      if (live) live.whenSent(end);
      else end();
    });
  }

  private notify(listeners: Iterable<() => void>): void {
    for (const listener of listeners) if (this.listeners.delete(listener)) listener();
  }
}
