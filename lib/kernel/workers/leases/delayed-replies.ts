// Delays replies until the next renewal when a lease is about to expire (guarantee P2). A caller counts a
// reply's remaining lease time from when it sent the call. If this process has stalled, the call may have
// been sent long ago, so the reply would arrive expired even though the lease was never lost.
import { Deadlines, DeadlineTask } from '../../../common/runtime/deadlines.js';
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import { runSliced } from '../../../common/runtime/slices.js';
import type { LeaseGate } from './lease-gate.js';

/**
 * Maximum time that a reply waits for a lease renewal. Reachable peers acknowledge a ping within this time.
 * After that, the reply is sent anyway, because it may still be valid.
 */
const MAX_DELAY_MS = 250;
/**
 * The fraction of a lease that must remain (`left`) for a reply to be sent immediately. In the worst case,
 * the call arrived when the lease began, so the caller has already waited for `1 - left`. The caller trusts
 * only 98% of the remaining time (see `SAFE_SHARE` in `reply-validity.ts`), so the reply is valid if `left *
 * 0.98 >= 1 - left`.
 */
const SUFFICIENT_SHARE = 1 / 1.98;

/** See `WorkerServices`. */
export interface LeaseServices {
  readonly node: string;
  readonly leaseMs: number;
  renewLeases(): void;
}

export class DelayedReplies {
  private readonly delayed = new Map<DeadlineTask, () => void>();
  private readonly deadlines: Deadlines;
  private renewalAskedAt = -Infinity;

  constructor(
    private readonly gate: LeaseGate,
    private readonly runtime: Runtime,
    private readonly services: LeaseServices,
  ) {
    this.deadlines = new Deadlines(runtime);
  }

  /** True if a reply sent now could expire before it reaches the caller. */
  expiresSoon(now: number): boolean {
    return this.gate.openUntil - now < this.services.leaseMs * SUFFICIENT_SHARE;
  }

  /** Calls `send` when the lease is renewed, or after `MAX_DELAY_MS`, or halfway to `deadline`, whichever comes first. */
  delay(deadline: number, now: number, send: () => void): void {
    const timeout = new DeadlineTask(() => {
      this.delayed.delete(timeout);
      send();
    });
    this.delayed.set(timeout, send);
    this.deadlines.set(timeout, Math.min(now + MAX_DELAY_MS, (now + deadline) / 2), now);
    if (now - this.renewalAskedAt < MAX_DELAY_MS) return;
    this.renewalAskedAt = now;
    this.services.renewLeases();
  }

  leaseChanged(): void {
    const { delayed, runtime, deadlines } = this;
    // Keep waiting if the lease still expires soon, for example because it was renewed by a ping sent before
    // this process stalled.
    if (delayed.size === 0 || (this.expiresSoon(runtime.now()) && this.gate.openUntil !== -Infinity)) return;
    const ready = [...delayed];
    delayed.clear();
    for (const [timeout] of ready) deadlines.clear(timeout);
    // Defer until the caller has returned, as we do when waking workers that wait for the lease.
    runtime.defer(() => runSliced(runtime, ready, ([, send]) => send()));
  }
}
