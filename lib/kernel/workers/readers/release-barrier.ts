// Delays read-only replies, stream items, and feed events until they're safe to expose: the changes of all
// finished handlers are saved (guarantee P9), and under a quorum, the node has a lease (guarantee P2).
import type { Outgoing } from '../revisions/outgoing.interface.js';
import { whyStale } from '../leases/stale-activation.js';
import type { OwningActivation } from '../handlers/owning-activation.interface.js';

export class ReleaseBarrier {
  private awaitingLease: Outgoing[] = [];
  /** True if the activation has stopped, and no other activation can contradict its last state. */
  private isFinal = false;

  constructor(private readonly owner: OwningActivation) {}

  /**
   * Sends once the state is saved and the lease is valid. Fails if the activation stops first.
   *
   * @param isAwaited see `Outgoing.isAwaited`
   */
  afterSave(outgoing: Outgoing, isAwaited?: () => boolean): void {
    const { durable, isEnded, isLastActivation } = this.owner;
    if (!durable || (isEnded && !isLastActivation)) return this.afterLease(outgoing);
    return durable.afterFinishedHandlers({
      send: () => this.afterLease(outgoing),
      fail: () => outgoing.fail(),
      isAwaited,
    });
  }

  /** Like `afterSave`, but doesn't wait for the state. */
  afterLease(outgoing: Outgoing): void {
    const { owner } = this;
    const { gate, parts } = owner.hosted;
    if (owner.isEnded) {
      const isSafe = this.isFinal && whyStale(owner, parts.runtime.now(), 'message', false) === undefined;
      return isSafe ? outgoing.send() : outgoing.fail();
    }
    if (this.awaitingLease.length === 0 && (!gate.underLease || gate.admits(parts.runtime.now(), owner)))
      return outgoing.send();
    return void this.awaitingLease.push(outgoing);
  }

  /** Called when the lease may have been renewed. */
  wake(): void {
    if (this.awaitingLease.length === 0) return;
    const waiting = this.awaitingLease;
    this.awaitingLease = [];
    for (const outgoing of waiting) this.afterLease(outgoing);
  }

  /** Called when the activation stops. */
  end(isFinal: boolean): void {
    this.isFinal = isFinal;
    this.wake();
  }
}
