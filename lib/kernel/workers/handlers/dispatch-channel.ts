import { channel } from 'node:diagnostics_channel';
import type { DispatchObserver } from './hosted-type.js';

/** The message published on `DISPATCH_CHANNEL` before a handler starts. */
export interface DispatchMessage {
  /** The node's ID, in the form `name@host:port`. */
  readonly node: string;
  /** The worker's name. */
  readonly name: string;
  /** The worker's type. */
  readonly type: string;
  /** The activation's fencing token, which increases each time the worker is activated. */
  readonly fence: number;
  /**
   * When the node's lease was checked, as a `performance.now()` timestamp. To compare times across processes
   * on one machine, convert it to `process.hrtime.bigint()`, which differs by a constant offset.
   */
  readonly checkedAt: number;
}

/**
 * The name of the Node.js `diagnostics_channel` that receives a `DispatchMessage` before each handler starts
 * in this process. Use it for metrics and tracing. Without subscribers, it costs a single flag check.
 *
 * ```ts
 * import { subscribe } from 'node:diagnostics_channel';
 * subscribe('nestjs-swarm:dispatch', (message) => counter.add(1, message as DispatchMessage));
 * ```
 *
 * Subscribers run synchronously and delay the handler, so keep them fast. As with any diagnostics channel, an
 * error in a subscriber becomes an uncaught exception. It doesn't reach the worker.
 */
export const DISPATCH_CHANNEL = 'nestjs-swarm:dispatch';

const dispatches = channel(DISPATCH_CHANNEL);

/** Publishes one node's dispatches on `DISPATCH_CHANNEL`. */
export class DispatchChannel implements DispatchObserver {
  private node = '';

  attached(node: string): void {
    this.node = node;
  }

  dispatching(name: string, type: string, fence: number, checkedAt: number): void {
    if (!dispatches.hasSubscribers) return;
    const message: DispatchMessage = { node: this.node, name, type, fence, checkedAt };
    dispatches.publish(message);
  }
}
