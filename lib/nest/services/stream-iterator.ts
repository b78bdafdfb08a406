// Reads a stream or subscription with `for await`. The kernel limits how many items can be queued here, and learns
// through `taken` when there is room for more.
import { rejectWithCallerStack } from '../../common/errors/caller-stack.js';
import type { StreamHandle, StreamObserver } from '../../kernel/streams/stream-observer.interface.js';

interface PendingRead<T> {
  resolve(result: IteratorResult<T, undefined>): void;
  reject(error: Error): void;
}

type Queued<T> = readonly [value: T, weight: number];

const DONE = { done: true, value: undefined } as const;

export class StreamIterator<T> implements AsyncIterableIterator<T> {
  /** The unread items are `oldest` in reverse, and then `queue`. `shift()` would be slow for a long output. */
  private oldest: Array<Queued<T>> = [];
  private queue: Array<Queued<T>> = [];
  /** The calls to `next()` that are waiting for an item. */
  private readonly reads: Array<PendingRead<T>> = [];
  private handle: StreamHandle | undefined;
  private isOver = false;
  /** The error that follows the queued items. It's wrapped, because an abort reason can be any value. */
  private failure: { readonly error: Error } | undefined;

  /** @param keepsLatest true if a new item replaces a queued one */
  constructor(
    private readonly open: (observer: StreamObserver, iterator: { aborted(): void }) => StreamHandle,
    private readonly keepsLatest: boolean,
  ) {}

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** The first call sends the request. */
  next(): Promise<IteratorResult<T, undefined>> {
    if (!this.handle && !this.isOver)
      this.handle = this.open(this.observer(), { aborted: () => this.dropQueue() });
    if (this.oldest.length === 0 && this.queue.length > 0)
      [this.oldest, this.queue] = [this.queue.toReversed(), []];
    const queued = this.oldest.pop();
    if (queued) {
      this.handle?.taken(queued[1]);
      return Promise.resolve({ done: false, value: queued[0] });
    }
    return new Promise((resolve, reject) => {
      this.reads.push({ resolve, reject });
      if (this.isOver) this.settleReads();
    });
  }

  /** Cancels the request. Unlike a generator, it doesn't wait for a pending `next()`, which may never resolve. */
  return(): Promise<IteratorResult<T, undefined>> {
    this.handle?.cancel();
    this.dropQueue();
    this.end(undefined);
    return Promise.resolve(DONE);
  }

  async throw(error: unknown): Promise<IteratorResult<T, undefined>> {
    await this.return();
    throw error;
  }

  private observer(): StreamObserver {
    return {
      next: (value, weight) => {
        const read = this.reads.shift();
        if (read) read.resolve({ done: false, value: value as T });
        else {
          const replaced = this.keepsLatest ? this.queue.pop() : undefined;
          if (replaced) this.handle?.taken(replaced[1]);
          this.queue.push([value as T, weight]);
        }
        return read !== undefined;
      },
      error: (error) => this.end({ error }),
      complete: () => this.end(undefined),
    };
  }

  private dropQueue(): void {
    this.queue.length = this.oldest.length = 0;
  }

  private end(failure: { readonly error: Error } | undefined): void {
    this.isOver = true;
    this.failure = failure;
    this.settleReads();
  }

  private settleReads(): void {
    for (const read of this.reads.splice(0)) {
      const { failure } = this;
      this.failure = undefined;
      if (failure) rejectWithCallerStack(failure.error, read.resolve, read.reject);
      else read.resolve(DONE);
    }
  }
}
