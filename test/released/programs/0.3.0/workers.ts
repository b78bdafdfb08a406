// Written against 0.3.0. Never changed: see the README of the folder above.
import { Ctx, MessagePattern, Payload } from '@nestjs/microservices';
import {
  type PendingReminder,
  ReadOnly,
  type ReminderSchedule,
  SwarmContext,
  SwarmFeed,
  type SwarmFeedOptions,
  SwarmState,
  SwarmWorker,
  type SwarmWorkerOptions,
} from 'nestjs-swarm';
import { from, type Observable, Subject } from 'rxjs';

export const workerOptions: SwarmWorkerOptions[] = [
  {
    expireAfterMs: 86_400_000,
    retryCalls: true,
    idempotency: { ttlMs: 60_000, maxKeys: 10, maxBytes: 1_024 },
  },
  { idempotency: {} },
  { idempotency: { ttlMs: undefined, maxKeys: undefined, maxBytes: undefined } },
  { expireAfterMs: undefined, retryCalls: undefined, idempotency: undefined },
];

const immediate: SwarmFeedOptions = { immediate: true };

export interface Bid {
  readonly bidder: string;
  readonly cents: number;
}

@SwarmWorker({ retryCalls: true })
export class Auction {
  @SwarmState() private bids: Bid[] = [];
  @SwarmFeed() readonly placed = new Subject<Bid>();
  @SwarmFeed(immediate) readonly typing = new Subject<string>();

  @MessagePattern('bid')
  bid(@Payload() bid: Bid, @Ctx() { signal, messageId }: SwarmContext): [number, string] {
    signal.throwIfAborted();
    this.placed.next(bid);
    return [this.bids.push(bid), messageId];
  }

  @ReadOnly()
  @MessagePattern('count')
  count(): number {
    return this.bids.length;
  }

  @ReadOnly()
  @MessagePattern('latest')
  latest(@Payload() count: number): Bid[] {
    return this.bids.slice(-count);
  }

  @MessagePattern('bidders')
  async *bidders(): AsyncGenerator<string> {
    for (const { bidder } of this.bids) yield bidder;
  }

  @MessagePattern('above')
  above(@Payload() cents: number): Observable<Bid> {
    return from(this.bids.filter((bid) => bid.cents > cents));
  }

  @MessagePattern('schedule')
  schedule(@Ctx() { worker }: SwarmContext): Array<[string, string | undefined, number]> {
    const schedules: ReminderSchedule[] = [
      { everyMs: 1_000 },
      { everyMs: 1_000, inMs: 0, key: 'now' },
      { everyMs: 1_000, at: new Date(worker.now()), key: undefined },
      { cron: '0 * * * *' },
      { cron: '0 * * * *', timeZone: 'UTC', key: 'hourly' },
    ];
    for (const schedule of schedules) worker.remind('count', schedule);
    const pending: readonly PendingReminder[] = worker.reminders();
    return pending.map(({ pattern, key, at }) => [pattern, key, at.getTime() - worker.now()]);
  }
}

export function describeSchedule({ cron, everyMs, at }: ReminderSchedule): string {
  return cron ?? `every ${everyMs} ms from ${at?.toISOString() ?? 'now'}`;
}
