// Implements `ref.follow()` on top of a subscription to an output's batches. After a gap, the subscription delivers a
// new snapshot, from which the follower skips what it has already read.
import { OutputReplacedError, WorkerNotFoundError } from '../../common/errors/index.js';
import type { FeedItem } from '../../common/errors/stream.interface.js';
import { feedOfOutput } from '../../protocol/stream-request.js';
import type { WorkerStarter } from '../messaging/outgoing-call.js';
import type { OutputBatch } from '../workers/collections/output-log.js';
import type { StreamHandle, StreamObserver, SubscribeRequest } from './stream-observer.interface.js';

interface Subscribable {
  subscribe(name: string, request: SubscribeRequest, observer: StreamObserver): StreamHandle;
}

export class OutputFollower implements StreamObserver {
  /** The number of batches that have been delivered, and the ID of the last one. */
  private count = 0;
  private lastId: string | undefined;
  private handle: StreamHandle | undefined;

  constructor(
    private readonly name: string,
    private readonly output: string,
    private readonly observer: StreamObserver,
  ) {}

  /** Subscribes. Throws the errors of `Streams.subscribe`. */
  start(kernel: Subscribable, starter: WorkerStarter | undefined): StreamHandle {
    const { name, output } = this;
    const request = { feed: feedOfOutput(output), pattern: output, data: undefined, starter };
    return (this.handle = kernel.subscribe(name, request, this));
  }

  next(value: unknown, weight: number): boolean {
    const { type, data } = value as FeedItem<OutputBatch, OutputBatch[]>;
    if (type === 'event') return this.deliver([data], data.isLast, weight);
    if (data[this.count - 1]?.id === this.lastId)
      return this.deliver(data.slice(this.count), data.at(-1)?.isLast !== false, weight);
    this.handle?.cancel();
    this.observer.error(new OutputReplacedError(this.name, this.output));
    return true;
  }

  error(error: Error): void {
    this.observer.error(error);
  }

  /** The worker has ended before `close()`, which must not look like the end of its output. */
  complete(): void {
    this.observer.error(new WorkerNotFoundError(this.name));
  }

  /** Returns false if the reader has queued the last item, which carries the weight of all. */
  private deliver(batches: readonly OutputBatch[], isLast: boolean, weight: number): boolean {
    const { observer } = this;
    this.count += batches.length;
    this.lastId = batches.at(-1)?.id ?? this.lastId;
    const items = batches.flatMap((batch) => batch.items);
    let isConsumed = true;
    for (const [index, item] of items.entries())
      isConsumed = observer.next(item, index === items.length - 1 ? weight : 0);
    if (isLast) {
      this.handle?.cancel();
      observer.complete();
    }
    return isConsumed;
  }
}
