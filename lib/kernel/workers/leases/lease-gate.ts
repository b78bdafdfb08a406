// A gate sets the time until which workers of one type may start handling messages (guarantee P2). The clock
// is checked before each message, because a timer could fire late. The gate tracks blocked workers, so that a
// lease renewal wakes only those.

/** A worker that is blocked at a gate. */
export interface GateWaiter {
  /** Called when the gate reopens. If `immediately` is true, handlers may run before this method returns. */
  wake(immediately: boolean): void;
}

export class LeaseGate {
  private until = Infinity;
  private isLeased = false;
  private waiting = new Set<GateWaiter>();

  /** Monotonic time when the gate closes. */
  get openUntil(): number {
    return this.until;
  }

  /**
   * True if `openUntil` is a lease's expiration time. Once a lease expires, no new handlers start, and
   * running handlers' replies and messages are rejected too.
   */
  get underLease(): boolean {
    return this.isLeased;
  }

  get hasWaiting(): boolean {
    return this.waiting.size > 0;
  }

  allow(until: number, underLease: boolean): void {
    this.until = until;
    this.isLeased = underLease;
  }

  /** Returns true if the gate is open. Otherwise, records `waiter` for `takeWaiting` to return. */
  admits(now: number, waiter: GateWaiter): boolean {
    if (now <= this.until) return true;
    this.waiting.add(waiter);
    return false;
  }

  removeWaiter(waiter: GateWaiter): void {
    this.waiting.delete(waiter);
  }

  /** Removes and returns the blocked workers in arrival order. The caller must wake them. */
  takeWaiting(): Iterable<GateWaiter> {
    const waiting = this.waiting;
    this.waiting = new Set();
    return waiting;
  }
}
