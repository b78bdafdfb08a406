import { performance } from 'node:perf_hooks';

/** An empty `callerId` or `name` stands for all. `keepMs` is the time until all tickets up to the cutoff have expired. */
export type Refresh = readonly [callerId: string, name: string, cutoff: number, keepMs: number];

/** Two nodes send this in both directions, because a node that was paused doesn't know that its peers had removed it. */
export interface CutoffList {
  /** Set if the sender has a gateway. */
  readonly issuer?: number;
  readonly inForce: readonly Refresh[];
  /** True if `inForce` includes the store's refreshes. */
  readonly isComplete: boolean;
  /** See `KernelNode.isOutdated`. Set in replies. */
  readonly isOutdated?: boolean;
}

/**
 * The cutoffs of `gateway.refresh()`. Every node keeps them, so that they outlive the gateways for as long as the
 * workers' state does.
 */
export class TicketCutoffs {
  /** See `CutoffList.isComplete`. */
  isComplete = false;
  /** The cutoffs by caller ID and worker name, least recently refreshed caller first. */
  private readonly callers = new Map<
    string,
    { readonly cutoffs: Map<string, number>; readonly until: number }
  >();

  /** @param onRaised is called when a caller's cutoff has been raised */
  constructor(private readonly onRaised?: (callerId: string) => void) {}

  /** Returns the highest revoked stamp of a caller's tickets for a worker. */
  of(callerId: string, name: string): number {
    return Math.max(this.exactly('', ''), this.exactly(callerId, ''), this.exactly(callerId, name));
  }

  /** Like `of`, for any worker. */
  highestOf(callerId: string): number {
    return Math.max(this.exactly('', ''), ...(this.callers.get(callerId)?.cutoffs.values() ?? []));
  }

  list(): CutoffList {
    const now = performance.now();
    const inForce = [...this.callers].flatMap(([callerId, { cutoffs, until }]) =>
      until > now
        ? Array.from(cutoffs, ([name, cutoff]): Refresh => [callerId, name, cutoff, until - now])
        : [],
    );
    return { inForce, isComplete: this.isComplete };
  }

  apply(refreshes: readonly Refresh[]): void {
    const now = performance.now();
    for (const [callerId, { until }] of this.callers) {
      if (until > now) break;
      this.callers.delete(callerId);
    }
    for (const [callerId, name, cutoff, keepMs] of refreshes) {
      const isRaised = cutoff > this.exactly(callerId, name);
      const { cutoffs = new Map<string, number>(), until = 0 } = this.callers.get(callerId) ?? {};
      cutoffs.set(name, Math.max(cutoff, cutoffs.get(name) ?? 0));
      this.callers.delete(callerId);
      this.callers.set(callerId, { cutoffs, until: Math.max(until, now + keepMs) });
      if (isRaised) this.onRaised?.(callerId);
    }
  }

  merge({ inForce, isComplete }: CutoffList): void {
    this.apply(inForce);
    this.isComplete ||= isComplete;
  }

  private exactly(callerId: string, name: string): number {
    const { cutoffs, until = 0 } = this.callers.get(callerId) ?? {};
    return cutoffs && until > performance.now() ? (cutoffs.get(name) ?? 0) : 0;
  }
}
