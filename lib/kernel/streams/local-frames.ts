import type { Runtime } from '../../common/runtime/runtime.interface.js';
import { runSliced } from '../../common/runtime/slices.js';

/**
 * The frames that a node sends to itself. They arrive in order, in a later tick, and in time slices, so that the event
 * loop keeps running even if a channel's reader is on the same node.
 */
export class LocalFrames<Frame> {
  private queued: Frame[] = [];
  /** The rest of the frames that are being delivered. */
  private arriving: Iterable<Frame> | undefined;

  constructor(
    private readonly runtime: Runtime,
    private readonly receive: (frame: Frame) => void,
  ) {}

  send(frame: Frame): void {
    if (this.queued.push(frame) === 1 && !this.arriving) this.runtime.defer(this.deliver);
  }

  /** Delivers every waiting frame now. */
  flush(): void {
    for (const frame of [...(this.arriving ?? []), ...this.queued.splice(0)]) this.receive(frame);
  }

  private readonly deliver = (): void => {
    this.arriving = this.queued.values();
    this.queued = [];
    runSliced(this.runtime, this.arriving, this.receive, () => {
      this.arriving = undefined;
      if (this.queued.length > 0) this.runtime.defer(this.deliver);
    });
  };
}
