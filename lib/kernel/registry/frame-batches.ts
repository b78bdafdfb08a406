import type { Runtime } from '../../common/runtime/runtime.interface.js';
import type { PacedSender } from './paced-sender.js';
import { batched } from '../../protocol/batches.js';
import type { Frame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';

/**
 * The size limits for one frame, which keep it from delaying other frames. A single item over the limit gets
 * its own frame.
 */
const FRAME_LIMITS = { bytes: 56 * 1024, items: 256 };

/**
 * Collects items during a tick and sends them in as few frames per node as possible. Items are lost only if
 * the link closes.
 */
export class FrameBatches<Item> {
  private readonly waiting = new Map<NodeId, Item[]>();

  constructor(
    private readonly runtime: Runtime,
    private readonly sender: PacedSender,
    private readonly bytesOf: (item: Item) => number,
    private readonly toFrame: (items: readonly Item[]) => Frame,
    /** Called before each flush, so that anything the frames refer to can be sent first. */
    private readonly beforeSend: () => void = () => undefined,
  ) {}

  add(to: NodeId, item: Item): void {
    const items = this.waiting.get(to);
    if (items) {
      items.push(item);
      return;
    }
    if (this.waiting.size === 0) this.runtime.defer(() => this.flush());
    this.waiting.set(to, [item]);
  }

  flush(): void {
    if (this.waiting.size === 0) return;
    const batches = [...this.waiting];
    this.waiting.clear();
    this.beforeSend();
    for (const [to, items] of batches) this.sender.send(to, this.frames(items));
  }

  private *frames(items: readonly Item[]): IterableIterator<Frame> {
    for (const batch of batched(items, this.bytesOf, FRAME_LIMITS)) yield this.toFrame(batch);
  }
}
