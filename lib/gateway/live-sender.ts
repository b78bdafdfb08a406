import type { SharedValue } from '../kernel/streams/shared-item.js';
import type { Exchange } from './exchange.interface.js';
import { LiveResult } from './live-result.js';

/** A longer result is sent whole, because comparing it would block the event loop. */
const MAX_COMPARED_LENGTH = 1024 * 1024;

/** Sends one live query's results to a client. While the link is full, only the latest result waits. */
export class LiveSender {
  /** The text that the client has once it has read everything. */
  private base = '';
  private waiting: SharedValue | undefined;
  private afterWaiting: (() => void) | undefined;

  constructor(private readonly exchange: Exchange) {}

  offer(result: SharedValue): void {
    const { pacer } = this.exchange.sendQueue;
    this.waiting = result;
    if (pacer.isFull) pacer.waiters.add(this.flush);
    else this.flush();
  }

  /** Calls `listener` once the latest result so far has been sent. Replaces an earlier listener. */
  whenSent(listener: () => void): void {
    if (this.waiting) this.afterWaiting = listener;
    else listener();
  }

  readonly flush = (): void => {
    const { waiting, afterWaiting } = this;
    this.clear();
    try {
      if (waiting) this.send(LiveResult.of(waiting));
    } catch (error) {
      return this.exchange.fail(error);
    }
    afterWaiting?.();
  };

  clear(): void {
    this.waiting = this.afterWaiting = undefined;
    this.exchange.sendQueue.pacer.waiters.delete(this.flush);
  }

  private send(result: LiveResult): void {
    const { sendQueue, frame } = this.exchange;
    const isPatch = result.text.length <= MAX_COMPARED_LENGTH;
    const text = isPatch ? result.patchFrom(this.base) : result.text;
    this.base = isPatch ? result.text : '';
    sendQueue.pacer.count(text.length);
    sendQueue.send(frame.id, isPatch ? 'patch' : 'item', text);
  }
}
