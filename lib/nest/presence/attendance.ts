// This node's seats and watchers of one worker. They share one subscription, which follows the worker through moves and
// crashes. protocol/presence.ts describes the flow.
import { WorkerNotFoundError } from '../../common/errors/index.js';
import type { FeedItem } from '../../common/errors/stream.interface.js';
import type { Member } from '../../common/presence/member-list.js';
import { emptyAsyncContext } from '../../common/runtime/node-async-context.js';
import type { WorkerStarter } from '../../kernel/messaging/outgoing-call.js';
import type { StreamHandle, StreamObserver } from '../../kernel/streams/stream-observer.interface.js';
import { PRESENCE, type PresenceEvent, type PresenceSnapshot } from '../../protocol/presence.js';
import type { Participant, PresenceParts } from './presence-parts.js';
import { type DroppableSeat, type NewSeat, Seats, type SeatsOwner } from './seats.js';
import { type Watcher, Watchers } from './watchers.js';

export class Attendance implements StreamObserver, SeatsOwner {
  private readonly seats: Seats;
  private readonly watchers: Watchers;
  private subscription: StreamHandle | undefined;
  /** True if the subscription creates the worker if necessary. */
  private mayCreate = false;

  /** @param closed called when nobody is left. The attendance can't be used after that. */
  constructor(
    private readonly parts: PresenceParts,
    readonly name: string,
    private readonly closed: () => void,
  ) {
    this.seats = new Seats(parts, name, this);
    this.watchers = new Watchers(parts);
  }

  get members(): readonly Member[] {
    return this.watchers.list;
  }

  /** True until the worker has this node's changes, and this node has the worker's snapshot. */
  get isBehind(): boolean {
    return this.seats.isSending || this.subscription?.needsSnapshot === true;
  }

  enter(given: NewSeat): DroppableSeat {
    const seat = this.seats.add(given);
    this.subscribe(given.starter);
    return seat;
  }

  /** Returns a function that removes the watcher. */
  watch(watcher: Watcher): () => void {
    this.watchers.add(watcher);
    this.subscribe(watcher.starter);
    return () => this.watchers.remove(watcher) && this.closeIfUnused();
  }

  next(value: unknown): boolean {
    const item = value as FeedItem<PresenceEvent, PresenceSnapshot>;
    if (item.type === 'snapshot') {
      this.seats.sessionStarted(item.data.session);
      this.watchers.receiveSnapshot(item.data.rows);
    } else {
      this.watchers.receiveEvent(item.data.rows);
      for (const seat of item.data.replaced) this.seats.seatReplaced(seat);
    }
    return true;
  }

  error(error: Error): void {
    const isMissing = error instanceof WorkerNotFoundError && !this.mayCreate;
    return this.ended(error, ({ starter }) => isMissing && starter?.missing !== undefined);
  }

  complete(): void {
    this.ended(undefined, ({ hasStarted }) => !hasStarted);
  }

  private subscribe(starter: WorkerStarter | undefined): void {
    if (this.subscription || this.isUnused) return;
    this.mayCreate = starter?.missing !== undefined;
    const request = { feed: PRESENCE, pattern: undefined, data: undefined, starter };
    try {
      // The subscription belongs to all, not to the request or the worker that needed it first.
      this.subscription = emptyAsyncContext().runInAsyncScope(() =>
        this.parts.kernel.subscribe(this.name, request, this),
      );
    } catch (error) {
      this.error(error as Error);
    }
  }

  /** @param triesAgain true for a participant that only shared this outcome by chance, and needs a request of its own */
  private ended(error: Error | undefined, triesAgain: (participant: Participant) => boolean): void {
    const participants = [...this.seats.all, ...this.watchers.all];
    const next = participants.find(triesAgain);
    this.unsubscribe();
    for (const participant of participants) if (!triesAgain(participant)) participant.end(error);
    if (next) this.subscribe(next.starter);
    this.closeIfUnused();
  }

  private get isUnused(): boolean {
    return this.seats.size + this.watchers.size === 0;
  }

  closeIfUnused(): void {
    if (!this.isUnused) return;
    this.unsubscribe();
    this.closed();
  }

  private unsubscribe(): void {
    this.subscription?.cancel();
    this.subscription = undefined;
    this.seats.sessionEnded();
    this.watchers.reset();
  }
}
