// Implements `TaskOutput.pipe()`. One loop reads the source while another saves what has been read, so that a save
// never waits for the next item, and reading doesn't wait for each save.
import { onAbort } from '../../../common/runtime/on-abort.js';
import type { OutputOwner } from './output-log.js';

/** The pause between two saves, unless the buffer is full or the source has ended. */
const BATCH_MS = 100;
/** The number of unsaved items at which the source is no longer read. */
const MAX_UNSAVED = 1_000;

/** The place that a pipe's items go to. */
export interface PipeTarget extends Pick<OutputOwner, 'after'> {
  /** Returns a copy of an item, because a source may reuse its objects. */
  copy(item: unknown): unknown;
  /** Resolves once the items are saved. */
  save(items: unknown[]): Promise<void>;
}

export class OutputPipe {
  private readonly buffer: unknown[] = [];
  /** The number of items that are being saved. */
  private saving = 0;
  /** Set once the source has ended, with its error if it threw. */
  private end: { readonly failure?: { readonly error: unknown } } | undefined;
  private isStopped = false;
  private wakeWriter: (() => void) | undefined;
  private wakeReader: (() => void) | undefined;

  constructor(
    private readonly target: PipeTarget,
    private readonly signal: AbortSignal,
  ) {}

  /** Resolves once all items are saved. If the source throws, rejects once its earlier items are saved. */
  async run(source: AsyncIterable<unknown>): Promise<void> {
    const iterator = source[Symbol.asyncIterator]();
    const stopListening = onAbort(this.signal, () => this.wakeWriter?.());
    this.read(iterator).then(
      () => this.sourceEnded({}),
      (error: unknown) => this.sourceEnded({ failure: { error } }),
    );
    try {
      await this.write();
    } catch (error) {
      this.isStopped = true;
      this.wakeReader?.();
      // As in a `for await` loop, the first error wins. A generator can't return before its next item, so don't wait.
      (async () => iterator.return?.())().catch(() => undefined);
      throw error;
    } finally {
      stopListening();
    }
  }

  private get isFull(): boolean {
    return this.buffer.length + this.saving >= MAX_UNSAVED;
  }

  private async read(iterator: AsyncIterator<unknown>): Promise<void> {
    while (!this.isStopped) {
      const next = await iterator.next();
      if (next.done) return;
      this.buffer.push(this.target.copy(next.value));
      this.wakeWriter?.();
      if (this.isFull && !this.isStopped) await new Promise<void>((resolve) => (this.wakeReader = resolve));
    }
  }

  private sourceEnded(end: NonNullable<OutputPipe['end']>): void {
    this.end = end;
    this.wakeWriter?.();
  }

  private async write(): Promise<void> {
    for (;;) {
      await this.until(() => this.buffer.length > 0);
      if (this.buffer.length === 0) break;
      this.saving = this.buffer.length;
      await this.target.save(this.buffer.splice(0));
      this.saving = 0;
      this.wakeReader?.();
      await this.pause();
    }
    if (this.end?.failure) throw this.end.failure.error;
  }

  private async pause(): Promise<void> {
    let isDue = false;
    const timer = this.target.after(BATCH_MS, () => {
      isDue = true;
      this.wakeWriter?.();
    });
    try {
      await this.until(() => isDue || this.isFull);
    } finally {
      timer.cancel();
    }
  }

  /** Waits for a condition or for the end of the source. Rejects if the signal is aborted. */
  private async until(holds: () => boolean): Promise<void> {
    while (!this.end && !holds() && !this.signal.aborted)
      await new Promise<void>((resolve) => (this.wakeWriter = resolve));
    this.signal.throwIfAborted();
  }
}
