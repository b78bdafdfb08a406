// Passes a live query, a feed, or the members to a client. If the client falls behind, the relay unsubscribes, and
// subscribes again once the client has caught up, which yields the current result or a new snapshot. So a stalled
// client costs only its socket's buffer, however many subscriptions it has.
import { type Observable, Subscription } from 'rxjs';
import { WorkerNotFoundError } from '../common/errors/index.js';
import type { WorkerRef } from '../nest/services/worker-ref.interface.js';
import type { Controls, Exchange } from './exchange.interface.js';

/** The unsent bytes up to which a client gets every event, because a new snapshot is usually larger than the events. */
export const FEED_BACKLOG_BYTES = 4 * 1024 * 1024;

export class SubscriptionRelay implements Controls {
  private subscription = new Subscription();
  private hasStarted: boolean;
  /** The size of the largest item. It's exempt from the backlog, or a large snapshot would cause the next one. */
  private largestBytes = 0;

  /** @param backlogBytes without it, items are sent only while the client isn't behind */
  constructor(
    private readonly exchange: Exchange,
    private readonly open: (ref: WorkerRef) => Observable<unknown>,
    private readonly backlogBytes?: number,
  ) {
    this.hasStarted = exchange.frame.isRepeat;
    this.subscribe();
  }

  cancel(): void {
    this.subscription.unsubscribe();
    this.exchange.outbox.stopWaiting(this.subscribe);
  }

  private readonly subscribe = (): void => {
    const { exchange, hasStarted } = this;
    const { existing, ref } = exchange.session;
    // The first item can arrive before `subscribe` returns.
    const subscription = (this.subscription = new Subscription());
    subscription.add(
      this.open(hasStarted ? existing : ref).subscribe({
        next: (item) => subscription.closed || this.pass(item),
        error: (error: unknown) =>
          hasStarted && error instanceof WorkerNotFoundError ? exchange.done() : exchange.fail(error),
        complete: () => exchange.done(),
      }),
    );
  };

  private pass(item: unknown): void {
    const { exchange, backlogBytes } = this;
    const { outbox } = exchange;
    this.hasStarted = true;
    if (backlogBytes === undefined || (item as { type: string }).type === 'snapshot')
      exchange.session.checkIncarnation();
    if (
      backlogBytes === undefined ? outbox.isBehind : outbox.unsentBytes > backlogBytes + this.largestBytes
    ) {
      this.subscription.unsubscribe();
      outbox.whenCaughtUp(this.subscribe);
    } else this.largestBytes = Math.max(this.largestBytes, exchange.item(item));
  }
}
