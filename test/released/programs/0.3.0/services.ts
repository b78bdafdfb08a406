// Written against 0.3.0. Never changed: see the README of the folder above.
import {
  type FeedEvent,
  type FeedItem,
  type FeedsOf,
  type HolderRef,
  IdempotencyError,
  type MessageOptions,
  RemoteError,
  type StreamItem,
  type StreamOptions,
  type SubscribeOptions,
  type SwarmCluster,
  type SwarmEvent,
  type SwarmRegistry,
  type SwarmStream,
  type WorkerPage,
  type WorkerRef,
} from 'nestjs-swarm';
import type { Observable } from 'rxjs';
import { Auction, type Bid } from './workers.js';

export async function placeBid(registry: SwarmRegistry, bid: Bid, signal: AbortSignal): Promise<number> {
  const auction: WorkerRef<Auction> = registry.existing('lot-1', Auction);
  const untyped: WorkerRef = registry.existing('lot-1', 'Auction');
  const options: MessageOptions = { signal, idempotencyKey: 'bid-1', timeoutMs: 1_000 };
  await untyped.call('bid', bid, { signal: undefined, idempotencyKey: undefined });
  await registry.call(auction, 'bid', bid, options);
  await registry.call<number>('lot-1', 'count', undefined, { idempotencyKey: 'count-1' });
  const [position] = await auction.call('bid', bid, options);
  return position;
}

export async function streams(auction: WorkerRef<Auction>, signal: AbortSignal): Promise<string[]> {
  const options: StreamOptions = { signal, idleTimeoutMs: 1_000 };
  const bidders: SwarmStream<string> = auction.stream('bidders');
  const names: Array<StreamItem<Auction, 'bidders'>> = [];
  for await (const name of bidders) names.push(name);
  for await (const { bidder } of auction.stream('above', 100, options)) names.push(bidder);
  return names;
}

export function subscriptions(auction: WorkerRef<Auction>, signal: AbortSignal): Array<Observable<unknown>> {
  const options: SubscribeOptions = { signal };
  const feeds: Array<FeedsOf<Auction>> = ['placed', 'typing'];
  const count: Observable<number> = auction.live('count');
  const latest: SwarmStream<Bid[]> = auction.live('latest', 10, options);
  const withCount: SwarmStream<FeedItem<Bid, number>> = auction.feed('placed', { snapshot: 'count' });
  const withLatest: SwarmStream<FeedItem<Bid, Bid[]>> = auction.feed('placed', {
    snapshot: 'latest',
    data: 10,
    signal,
  });
  return [
    count,
    latest,
    withCount,
    withLatest,
    auction.feed('typing'),
    ...feeds.map((feed) => auction.feed(feed, options)),
  ];
}

export function apply(bids: Bid[], item: FeedItem<FeedEvent<Auction, 'placed'>, Bid[]>): Bid[] {
  return item.type === 'snapshot' ? item.data : [...bids, item.data];
}

export function follow(ref: HolderRef, signal: AbortSignal): Array<SwarmStream<unknown>> {
  void ref.call('count', undefined, { signal, timeoutMs: 1_000 });
  return [
    ref.stream('bidders', undefined, { idleTimeoutMs: undefined }),
    ref.live('count', undefined, { signal }),
    ref.feed('placed', { snapshot: 'latest', data: 10 }),
    ref.feed('placed'),
  ];
}

export async function sleepers(registry: SwarmRegistry): Promise<string[]> {
  const first: WorkerPage = await registry.list(Auction);
  const cursor: string | undefined = first.cursor;
  const { items } = await registry.list('Auction', { prefix: 'lot-', cursor, limit: 100 });
  return items.filter(({ sleeping }) => sleeping).map(({ name }) => name);
}

export function describeError(error: unknown): string | undefined {
  if (error instanceof RemoteError) return error.expose ? error.message : undefined;
  if (!(error instanceof IdempotencyError)) return undefined;
  const code: 'ERR_SWARM_IDEMPOTENCY' = error.code;
  return `${code}: ${error.workerName} ${error.idempotencyKey}`;
}

export const rejectedKey = new IdempotencyError('lot-1', 'bid-1');

export function describeEvent(event: SwarmEvent): string {
  switch (event.type) {
    case 'worker-stopped':
      return event.sleeping ? 'asleep' : 'stopped';
    case 'run-failed':
      return `${event.job}: ${event.reason}`;
    case 'reminder-failed':
      return `${event.name} ${event.pattern} ${event.attempt.toFixed(0)}: ${event.reason}`;
    case 'store-unavailable':
      return event.reason;
    case 'store-recovered':
      return 'recovered';
    default:
      return event.type;
  }
}

export function describeNode(cluster: SwarmCluster): [string | undefined, number] {
  const { streams: open } = cluster.inspect();
  return [cluster.self.zone, open.readers + open.channels];
}
