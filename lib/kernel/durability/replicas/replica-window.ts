// Limits how many states are in flight to a new replica node. When a node joins or leaves, thousands of
// workers get new replica nodes. Their rows and replicas share links with the saves that replies are waiting
// for, so sending them all at once would stall every call.
import type { NodeId } from '../../../protocol/node-info.js';
import { FifoMap } from '../../../common/collections/fifo-map.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';

/**
 * Minimum size of the transfer window: the number of states that may be in flight to one new replica node.
 * When a node joins a cluster with 50,000 workers, a window of 128 doubles call latency, and one below 32
 * doesn't improve it.
 */
export const WINDOW_STATES = 32;
/**
 * Minimum transfer rate to a new replica node. On a high-latency link, more states are kept in flight to
 * sustain this rate, because the waiting states may have no replica at all.
 */
const MIN_STATES_PER_MS = 2;
/**
 * Maximum number of bytes in flight to a new replica node before further transfers wait. A single larger
 * state is still sent.
 */
const WINDOW_BYTES = 1024 * 1024;

export type SaveEnd = 'replied' | 'dropped';

/** The transfers to one new replica node. */
interface Target<Worker> {
  readonly waiting: FifoMap<Worker, true>;
  /** The transfers in flight. */
  readonly active: Map<Worker, { readonly bytes: number; readonly beganAt: number }>;
  bytes: number;
  /**
   * The shortest observed round trip to the node. Longer round trips are caused by queuing, which more
   * concurrent transfers would only make worse.
   */
  roundTripMs: number | undefined;
  isResumeDue: boolean;
}

/**
 * Paces state transfers to new replica nodes. Each node has its own limit on transfers in flight (its
 * window), so that a hung node doesn't delay the others.
 */
export class ReplicaWindow<Worker> {
  private readonly targets = new Map<NodeId, Target<Worker>>();

  constructor(
    private readonly runtime: Runtime,
    /** Starts a transfer and returns its size in bytes, or `undefined` if nothing is sent after all. */
    private readonly begin: (worker: Worker, node: NodeId) => number | undefined,
  ) {}

  /**
   * Transfers a worker's state to a node. If too many transfers to that node are in flight, the state is
   * queued.
   */
  add(worker: Worker, node: NodeId): void {
    let target = this.targets.get(node);
    if (!target) {
      target = {
        waiting: new FifoMap(),
        active: new Map(),
        bytes: 0,
        roundTripMs: undefined,
        isResumeDue: false,
      };
      this.targets.set(node, target);
    }
    target.waiting.set(worker, true);
    if (!target.isResumeDue) this.fill(target, node);
  }

  /** Frees a transfer's slot after the node has replied or the save was dropped. */
  saveEnded(worker: Worker, node: NodeId, end: SaveEnd): void {
    const target = this.targets.get(node);
    const transfer = target?.active.get(worker);
    if (!target || !transfer) return;
    target.active.delete(worker);
    target.bytes -= transfer.bytes;
    if (end === 'replied')
      target.roundTripMs = Math.min(target.roundTripMs ?? Infinity, this.runtime.now() - transfer.beganAt);
    this.resumeLater(target, node);
  }

  private hasRoom({ active, bytes, roundTripMs = 0 }: Target<Worker>): boolean {
    return active.size < Math.max(WINDOW_STATES, roundTripMs * MIN_STATES_PER_MS) && bytes < WINDOW_BYTES;
  }

  /**
   * Starts queued transfers. Checks only a few workers before yielding to the event loop, because thousands
   * of consecutive workers may no longer need a transfer.
   */
  private fill(target: Target<Worker>, node: NodeId): void {
    for (let count = 0; count < WINDOW_STATES && target.waiting.size > 0 && this.hasRoom(target); count++) {
      const [worker] = target.waiting.takeFirst()!;
      const bytes = this.begin(worker, node);
      if (bytes === undefined || target.active.has(worker)) continue;
      target.active.set(worker, { bytes, beganAt: this.runtime.now() });
      target.bytes += bytes;
    }
    this.resumeLater(target, node);
  }

  private resumeLater(target: Target<Worker>, node: NodeId): void {
    if (target.waiting.size + target.active.size === 0) this.targets.delete(node);
    if (target.isResumeDue || target.waiting.size === 0 || !this.hasRoom(target)) return;
    target.isResumeDue = true;
    this.runtime.deferSlice(() => {
      target.isResumeDue = false;
      this.fill(target, node);
    });
  }
}
