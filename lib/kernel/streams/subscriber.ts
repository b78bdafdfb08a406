// One caller of `ref.live()` or `ref.feed()`: what it has seen, and whether it needs a new snapshot.
import { type SwarmError, WorkerNotFoundError } from '../../common/errors/index.js';
import { areSameBytes, unpooled } from '../../common/payload/state-bytes.js';
import { weightOf, WINDOW_WEIGHT } from '../../protocol/stream-window.js';
import type { WorkerStarter } from '../messaging/outgoing-call.js';
import type { SharedItem } from './shared-item.js';
import type { StreamHandle, StreamObserver } from './stream-observer.interface.js';

/** The weight of unread items at which a subscriber stops receiving events: 4 MiB, or 1,024 small items. */
const MAX_UNREAD_WEIGHT = 4 * WINDOW_WEIGHT;

/** The handler that produces a subscriber's snapshots. */
export interface SnapshotSource {
  readonly pattern: string | undefined;
  readonly data: Uint8Array;
  /** A string that is equal for equal patterns and payloads. */
  readonly key: string;
}

/** Records that a request succeeded, or the error that it failed with. */
export type ReportOutcome = (error: Error | undefined) => void;

export interface SubscriberOwner {
  /** The worker's name. */
  readonly name: string;
  needsSnapshot(subscriber: Subscriber): void;
  requestMarker(source: SnapshotSource, done: (hasArrived: boolean) => void): void;
  subscriberLeft(subscriber: Subscriber): void;
}

export class Subscriber implements StreamHandle {
  /** The position of the last snapshot, or `Infinity` while the subscriber needs a new one. */
  position = Infinity;
  /** The registration that the subscriber follows. Set by the first snapshot. */
  registration: string | undefined;
  /** True once the worker has accepted a request. From then on, the subscriber waits for it without a deadline. */
  isAccepted = false;
  /** True once the first snapshot has been delivered. */
  hasStarted = false;
  /** True if events were dropped because the observer was too slow. It gets a snapshot once it has caught up. */
  isLagging = false;
  /** True from when events were dropped for lack of room until the next snapshot. */
  hasGap = false;
  isOver = false;
  /** The error that the worker failed with, if no snapshot has arrived since. */
  workerFailure: SwarmError | undefined;
  private unreadWeight = 0;
  /** The callback of a `sync` that is waiting for a snapshot. */
  declare private afterSnapshot: ((isCurrent: boolean) => void) | undefined;
  /** The last result of a live query. */
  private last: Uint8Array | undefined;

  /**
   * @param starter creates the worker if necessary. Cleared once a request is accepted.
   * @param report called for the first snapshot, or for an error before it
   */
  constructor(
    private readonly owner: SubscriberOwner,
    private readonly observer: StreamObserver,
    private readonly isLive: boolean,
    readonly source: SnapshotSource,
    public starter: WorkerStarter | undefined,
    private readonly report: ReportOutcome,
  ) {}

  get needsSnapshot(): boolean {
    return this.position === Infinity;
  }

  snapshot(item: SharedItem, registration: string | undefined): void {
    if (this.registration !== undefined && this.registration !== registration)
      return this.registrationEnded();
    this.registration = registration;
    this.position = item.position;
    if (!this.hasStarted && !this.isOver) this.report(undefined);
    this.hasStarted = true;
    this.hasGap = false;
    this.workerFailure = undefined;
    this.deliver('snapshot', item);
    // The snapshot may have been taken before the call, so it needs a marker too.
    return this.afterSnapshot && this.sync(this.afterSnapshot);
  }

  sync(done: (isCurrent: boolean) => void): void {
    this.afterSnapshot = this.needsSnapshot ? done : undefined;
    if (this.isOver || this.needsSnapshot) return;
    this.owner.requestMarker(
      this.source,
      (hasArrived) => this.isOver || done(hasArrived && !this.needsSnapshot),
    );
  }

  events(items: readonly SharedItem[]): void {
    if (items.length === 1) return this.event(items[0]!);
    const deliver = (): void => {
      for (const item of items) this.event(item);
    };
    return this.observer.burst ? this.observer.burst(deliver) : deliver();
  }

  event(item: SharedItem): void {
    if (item.position <= this.position) return;
    if (this.unreadWeight < MAX_UNREAD_WEIGHT || this.isLive) return this.deliver('event', item);
    this.position = Infinity;
    this.isLagging = this.hasGap = true;
  }

  taken(weight: number): void {
    this.unreadWeight -= weight;
    if (!this.isLagging || this.unreadWeight > 0 || this.isOver) return;
    this.isLagging = false;
    this.owner.needsSnapshot(this);
  }

  cancel(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.owner.subscriberLeft(this);
  }

  registrationEnded(): void {
    // Completing would hide that a slow subscriber has missed the last events.
    this.finish(this.workerFailure ?? (this.hasGap ? new WorkerNotFoundError(this.owner.name) : undefined));
  }

  finish(error: Error | undefined): void {
    if (this.isOver) return;
    this.cancel();
    if (error && !this.hasStarted) this.report(error);
    if (error) this.observer.error(error);
    else this.observer.complete();
  }

  private deliver(type: 'snapshot' | 'event', item: SharedItem): void {
    if (this.isOver) return;
    const { body } = item;
    if (this.isLive) {
      if (this.last && areSameBytes(this.last, body)) return;
      this.last = unpooled(body);
    }
    const weight = weightOf(body);
    const value = this.isLive && this.observer.sharesResults ? item.share() : item.take();
    if (!this.observer.next(this.isLive ? value : { type, data: value }, weight)) this.unreadWeight += weight;
  }
}
