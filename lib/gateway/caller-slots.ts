/** Limits each caller's connections to this node. A connection holds its slots until its socket has closed. */
export class CallerSlots {
  private readonly counts = new Map<string, number>();

  constructor(readonly limit: number) {}

  /** Returns false if the caller has no free slot. */
  take(callerId: string): boolean {
    const count = this.counts.get(callerId) ?? 0;
    if (count >= this.limit) return false;
    this.counts.set(callerId, count + 1);
    return true;
  }

  release(callerId: string): void {
    const count = this.counts.get(callerId) ?? 0;
    if (count > 1) this.counts.set(callerId, count - 1);
    else this.counts.delete(callerId);
  }
}
