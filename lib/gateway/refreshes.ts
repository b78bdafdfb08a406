// Implements `gateway.refresh()`. Every node remembers a cutoff for the caller, and gateways refuse tickets up to it.
//
// A ticket's stamp is its time of issue, or just above its caller's cutoffs. A refresh raises the cutoff to the highest
// stamp that any node can have issued, so it covers exactly the earlier tickets even if the nodes' clocks differ.
import { NodeUnavailableError } from '../common/errors/index.js';
import { messageOf } from '../common/errors/thrown.js';
import type { StoredRefresh, StoredRefreshes } from '../kernel/durability/roster/stored-refreshes.js';
import type { Refresh, TicketCutoffs } from '../nest/services/ticket-cutoffs.js';
import type { Permit } from './permit.js';
import { MAX_SKEW_MS } from './tickets.js';

type Subject = Pick<Permit, 'callerId' | 'name'>;

export interface RefreshesParts extends Pick<StoredRefreshes, 'load' | 'save'> {
  readonly cutoffs: TicketCutoffs;
  readonly ticketTtlMs: number;
  /** Returns the IDs of all nodes, including this one. */
  nodes(): string[];
  /** Resolves to the result of `answer` on a node, or to `undefined` if it has no gateway. */
  ask(node: string, query: Refresh): Promise<unknown>;
}

export class Refreshes {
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
    const { cutoffs } = this.parts;
    const own = cutoffs.list().inForce;
    const stored = await this.parts.load();
    if (!stored) return false;
    const now = Date.now();
    const inForce = stored.flatMap(([callerId, name, cutoff, until]): Refresh[] =>
      until > now ? [[callerId, name, cutoff, until - now]] : [],
    );
    cutoffs.merge({ inForce, isComplete: true });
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
    const { cutoffs } = this.parts;
    // A node that has stopped since may have issued a stamp just above an earlier cutoff.
    const earlier = cutoffs.highestOf(query[0]);
    cutoffs.apply([query]);
    return Math.max(this.lastStamp, earlier + 1);
  }

  private cutoffOf({ callerId, name }: Subject): number {
    return this.parts.cutoffs.of(callerId, name);
  }
}

function covers([callerId, name, cutoff]: StoredRefresh, refresh: Refresh): boolean {
  return cutoff >= refresh[2] && (callerId === '' || (callerId === refresh[0] && name === refresh[1]));
}
