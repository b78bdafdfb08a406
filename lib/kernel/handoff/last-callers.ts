// Tracks how long a leaving node must keep serving its application's requests. New requests arrive until the
// load balancer notices the shutdown, and in-flight ones finish by the time the HTTP server has closed.
import type { Runtime, Timer } from '../../common/runtime/runtime.interface.js';

export class LastCallers {
  private timer: Timer | undefined;
  private expectedUntil = -Infinity;
  private isWaiting = false;
  private finishRequests: (() => Promise<void>) | undefined;
  /** True from `close()` until the running requests have finished. */
  areFinishing = false;

  constructor(
    private readonly runtime: Runtime,
    private readonly onChange: () => void,
  ) {}

  /** Notes that new requests may arrive for the next `ms` milliseconds. */
  expect(ms: number): void {
    const until = this.runtime.now() + ms;
    if (until <= this.expectedUntil) return;
    this.expectedUntil = until;
    this.timer?.cancel();
    this.timer = this.runtime.after(ms, () => {
      this.timer = undefined;
      this.onChange();
    });
  }

  /**
   * Keeps the node available for in-flight requests, even without workers, until `stopWaiting()` is called.
   *
   * @param finishRequests makes the application refuse new requests, and resolves once the running ones have finished
   */
  waitForReplies(finishRequests?: () => Promise<void>): void {
    this.isWaiting = true;
    this.finishRequests = finishRequests;
  }

  /** Called if workers are about to stop that no other node can run, so that no request loses them between two calls. */
  close(): void {
    const { finishRequests } = this;
    if (!finishRequests) return;
    this.finishRequests = undefined;
    this.areFinishing = true;
    void finishRequests().then(() => {
      this.areFinishing = false;
      this.onChange();
    });
  }

  stopWaiting(): void {
    this.isWaiting = false;
    this.onChange();
  }

  /** True if new requests may still arrive. */
  get areExpected(): boolean {
    return this.timer !== undefined;
  }

  /** True if earlier requests may still be in flight. */
  get areAwaited(): boolean {
    return this.isWaiting;
  }
}
