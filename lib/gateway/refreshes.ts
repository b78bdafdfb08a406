// Implements `gateway.refresh()`. Every gateway remembers a cutoff for the caller, and refuses tickets up to it.
//
// A ticket's stamp is its time of issue, or just above its caller's cutoffs. A refresh raises the cutoff to the highest
// stamp that any node can have issued, so it covers exactly the earlier tickets even if the nodes' clocks differ.
import { performance } from 'node:perf_hooks';
import { NodeUnavailableError } from '../common/errors/index.js';
import { messageOf } from '../common/errors/thrown.js';
import type { StoredRefresh, StoredRefreshes } from '../kernel/durability/store/stored-refreshes.js';
import type { Permit } from './permit.js';
import { MAX_SKEW_MS } from './tickets.js';

/** An empty `callerId` or `name` stands for all. `keepMs` is the time until all tickets up to the cutoff have expired. */
export type Refresh = readonly [callerId: string, name: string, cutoff: number, keepMs: number];
type Subject = Pick<Permit, 'callerId' | 'name'>;

export interface RefreshesParts extends Pick<StoredRefreshes, 'load' | 'save'> {
  readonly ticketTtlMs: number;
  /** Returns the IDs of all nodes, including this one. */
  nodes(): string[];
  /** Resolves to the result of `answer` on a node, or to `undefined` if it has no gateway. */
  ask(node: string, query: Refresh): Promise<unknown>;
  /** Ends the caller's sessions whose tickets are now outdated. */
  refreshed(callerId: string): void;
}

export class Refreshes {
  /** The cutoffs by caller ID and worker name, least recently refreshed caller first. */
  private readonly callers = new Map<
    string,
    { readonly cutoffs: Map<string, number>; readonly until: number }
  >();
  private lastStamp = 0;

  constructor(private readonly parts: RefreshesParts) {}

  /** Returns the stamp for a new ticket. */
  stampFor(subject: Subject): number {
    const stamp = Math.max(Date.now(), this.cutoffOf(subject) + 1);
    this.lastStamp = Math.max(this.lastStamp, stamp);
    return stamp;
  }

  isOutdated({ permit, stamp }: { readonly permit: Subject; readonly stamp: number }): boolean {
    return stamp <= this.cutoffOf(permit);
  }

  /** See `SwarmGateway.refresh`. */
  async refresh(callerId: string, name = ''): Promise<void> {
    const { parts } = this;
    const keepMs = parts.ticketTtlMs + 2 * MAX_SKEW_MS;
    let failure: NodeUnavailableError | undefined;
    const tell = (node: string, cutoff: number): Promise<number> =>
      parts.ask(node, [callerId, name, cutoff, keepMs]).then(
        (stamp) => Number(stamp ?? 0),
        (error: unknown) => {
          const reason = `it didn't confirm the refresh, so it may still accept the caller's tickets: ${messageOf(error)}`;
          failure ??= new NodeUnavailableError(node, reason);
          return 0;
        },
      );
    const tellAll = (cutoff: number): Promise<number[]> =>
      Promise.all(parts.nodes().map((node) => tell(node, cutoff)));
    // A node that has stopped can't report its stamps, and its clock may have been ahead.
    const first = Date.now() + MAX_SKEW_MS;
    const highest = Math.max(first, ...(await tellAll(first)));
    if (highest > first) await tellAll(highest);
    await parts.save([callerId, name, highest, highest + keepMs]);
    if (failure) throw failure;
  }

  /** Applies the store's refreshes, and saves those that it has missed. Resolves to false if no node has a store. */
  async syncWithStore(): Promise<boolean> {
    const own = this.inForce();
    const stored = await this.parts.load();
    if (!stored) return false;
    const now = Date.now();
    for (const [callerId, name, cutoff, until] of stored)
      if (until > now) this.apply([callerId, name, cutoff, until - now]);
    const unsaved = own.filter((refresh) => !stored.some((other) => covers(other, refresh)));
    await Promise.all(
      unsaved.map(([callerId, name, cutoff, keepMs]) =>
        this.parts.save([callerId, name, cutoff, now + keepMs]),
      ),
    );
    return true;
  }

  /** Applies a new refresh, and returns the highest stamp so far. */
  answer(query: Refresh): number {
    const now = performance.now();
    for (const [callerId, { until }] of this.callers) {
      if (until > now) break;
      this.callers.delete(callerId);
    }
    // A node that has stopped since may have issued a stamp just above an earlier cutoff.
    const earlier = Math.max(
      this.ownCutoffOf('', ''),
      ...(this.callers.get(query[0])?.cutoffs.values() ?? []),
    );
    this.apply(query);
    return Math.max(this.lastStamp, earlier + 1);
  }

  inForce(): Refresh[] {
    const now = performance.now();
    return [...this.callers].flatMap(([callerId, { cutoffs, until }]) =>
      until > now
        ? Array.from(cutoffs, ([name, cutoff]): Refresh => [callerId, name, cutoff, until - now])
        : [],
    );
  }

  apply([callerId, name, cutoff, keepMs]: Refresh): void {
    const { cutoffs = new Map<string, number>(), until = 0 } = this.callers.get(callerId) ?? {};
    cutoffs.set(name, Math.max(cutoff, cutoffs.get(name) ?? 0));
    this.callers.delete(callerId);
    this.callers.set(callerId, { cutoffs, until: Math.max(until, performance.now() + keepMs) });
    this.parts.refreshed(callerId);
  }

  private cutoffOf({ callerId, name }: Subject): number {
    return Math.max(this.ownCutoffOf('', ''), this.ownCutoffOf(callerId, name));
  }

  private ownCutoffOf(callerId: string, name: string): number {
    const { cutoffs, until = 0 } = this.callers.get(callerId) ?? {};
    if (!cutoffs || until <= performance.now()) return 0;
    return Math.max(cutoffs.get('') ?? 0, cutoffs.get(name) ?? 0);
  }
}

function covers([callerId, name, cutoff]: StoredRefresh, refresh: Refresh): boolean {
  return cutoff >= refresh[2] && (callerId === '' || (callerId === refresh[0] && name === refresh[1]));
}
