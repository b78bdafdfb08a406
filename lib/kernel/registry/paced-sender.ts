// Sends long sequences of frames with backpressure: in order, in time slices, and only as fast as the link
// accepts them. Frames are lost only if the link closes.
import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { Frame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import type { Transport } from '../../protocol/transport.interface.js';

/** The delay before a full link is retried, which is enough for it to write a megabyte or two. */
const FULL_LINK_RETRY_MS = 20;

export class PacedSender {
  private readonly queues = new Map<NodeId, Array<Iterator<Frame>>>();

  constructor(
    private readonly runtime: Runtime,
    private readonly transport: Transport,
  ) {}

  /**
   * Queues frames behind all earlier ones. Each frame is pulled from the iterator only when the link is ready
   * for it.
   */
  send(to: NodeId, frames: Iterator<Frame>): void {
    const queue = this.queues.get(to);
    if (queue) {
      queue.push(frames);
    } else {
      const opened = [frames];
      this.queues.set(to, opened);
      this.pump(to, opened);
    }
  }

  /** Drops the frames queued for a closed link. */
  nodeUnlinked(peer: NodeId): void {
    this.queues.delete(peer);
  }

  private pump(to: NodeId, queue: Array<Iterator<Frame>>): void {
    if (this.queues.get(to) !== queue) return;
    const { runtime, transport } = this;
    const beganAt = runtime.now();
    let isFirst = true;
    for (let frame = nextOf(queue); frame; frame = nextOf(queue)) {
      // Skip the time check for the first frame, because nearly all sequences have only one.
      if (!isFirst && runtime.now() >= runtime.sliceEnd(beganAt)) {
        queue.unshift([frame].values());
        return runtime.deferSlice(() => this.pump(to, queue));
      }
      isFirst = false;
      const result = transport.send(to, frame);
      if (result === 'unlinked') break;
      if (result === 'full') {
        queue.unshift([frame].values());
        runtime.after(FULL_LINK_RETRY_MS, () => this.pump(to, queue));
        return;
      }
    }
    this.queues.delete(to);
  }
}

function nextOf(queue: Array<Iterator<Frame>>): Frame | undefined {
  for (let [first] = queue; first; [first] = queue) {
    const next = first.next();
    if (!next.done) return next.value;
    queue.shift();
  }
  return undefined;
}
