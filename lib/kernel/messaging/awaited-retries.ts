// Keeps a peer's messages in order when a local worker fails. The worker's unsaved calls go back to their sender, which
// retries them once the worker is running again. That peer's later messages wait here, apart from those of other senders,
// because the retries may never come.
import type { SwarmError } from '../../common/errors/index.js';
import type { NodeId } from '../../protocol/node-info.js';
import { wasNotHandled } from '../workers/api/not-handled.error.js';
import type { Message } from '../workers/mailbox/message.js';
import { type LimitedWait, limitWait, type MessageOrderParts } from './message-order.js';
import { ParkedMessages } from './parked-messages.js';

interface RetryWait extends LimitedWait {
  /** The sequence number of each peer's last failed attempt. */
  readonly last: Map<NodeId, number>;
  /** The latest deadline of the failed calls. No sender retries after that. */
  until: number;
}

export class AwaitedRetries {
  /** The later messages. They return to `parked` to be sent. */
  readonly held: ParkedMessages;
  private readonly waits = new Map<string, RetryWait>();

  constructor(
    private readonly parts: MessageOrderParts,
    private readonly parked: ParkedMessages,
  ) {
    const park = (message: Message): void => parked.park(message);
    this.held = new ParkedMessages(parts.runtime, park, undefined, () => 'order');
  }

  /** Called when a peer's call gets an error that its sender may retry. */
  callFailed({ name, from, attempt, link, deadline }: Message, error: SwarmError): void {
    const { self, index } = this.parts;
    if (!attempt || attempt.isReadOnly || link?.isLost || from === self || index.get(name)?.node !== self)
      return;
    // The sender gives up now. See `MAX_LOST_ACTIVATIONS`.
    if (attempt.isRetry && !wasNotHandled(error)) return;
    if (!this.waits.has(name)) this.waits.set(name, { last: new Map(), until: deadline });
    const wait = this.waits.get(name)!;
    wait.last.set(from, Math.max(attempt.sequence, wait.last.get(from) ?? 0));
    wait.until = Math.max(wait.until, deadline);
    this.rowChanged(name);
  }

  /** True if a message must be held until its sender's retries have arrived. */
  mustWait({ name, from, attempt }: Message): boolean {
    const wait = this.waitFor(name);
    return wait?.hasSeenStart === true && (attempt?.sequence ?? Infinity) > (wait.last.get(from) ?? Infinity);
  }

  /** Returns true if a call is an awaited retry. The wait ends with the last one, or once the peer has given up. */
  callArrived({ name, from, attempt }: Message): boolean {
    const wait = this.waitFor(name);
    const last = wait?.last.get(from);
    if (!wait || !attempt || last === undefined) return false;
    if (attempt.sequence === last || attempt.oldestPending > last) {
      wait.last.delete(from);
      if (wait.last.size === 0) this.stopWaiting(name);
      else this.release(name);
    }
    return attempt.sequence <= last;
  }

  rowChanged(name: string): void {
    const wait = this.waitFor(name);
    if (!wait) return undefined;
    if (this.parts.runtime.now() >= wait.until) return this.stopWaiting(name);
    const row = this.parts.index.get(name);
    limitWait(this.parts, wait, row?.node === this.parts.self && !row.isRunning, () =>
      this.stopWaiting(name),
    );
    // If the worker is leaving, its messages have to follow it.
    return this.release(name);
  }

  private waitFor(name: string): RetryWait | undefined {
    return this.waits.size > 0 ? this.waits.get(name) : undefined;
  }

  private stopWaiting(name: string): void {
    this.waits.get(name)?.timer?.cancel();
    this.waits.delete(name);
    this.release(name);
  }

  /** Sends the held messages again. Those that still have to wait come back. */
  private release(name: string): void {
    const messages = this.held.take(name, () => true);
    if (messages.length > 0) this.parked.parkFirst(name, messages);
    this.parked.retry(name);
  }
}
