// Implements `gateway.refresh()`. Every gateway remembers a cutoff for the caller, and refuses tickets up to it.
//
// A ticket's stamp is its time of issue, or just above its caller's cutoffs. A refresh raises the cutoff to the highest
// stamp that any node can have issued, so it covers exactly the earlier tickets even if the nodes' clocks differ.
import { performance } from 'node:perf_hooks';
import { NodeUnavailableError } from '../common/errors/index.js';
import { messageOf } from '../common/errors/thrown.js';
import { type IssuerReport, Issuers } from './issuers.js';
import type { Permit } from './permit.js';
import { MAX_SKEW_MS, type TicketContent } from './tickets.js';

/** `name` is empty for all workers. `keepMs` is the time until all tickets up to the cutoff have expired. */
type Refresh = readonly [callerId: string, name: string, cutoff: number, keepMs: number];
type Report = { readonly inForce: readonly Refresh[]; readonly issuers: IssuerReport };
type Query = Refresh | Report;
type Subject = Pick<Permit, 'callerId' | 'name'>;

export interface RefreshesParts {
  readonly ticketTtlMs: number;
  /** Returns the IDs of all nodes, including this one. */
  nodes(): string[];
  /** Resolves to the result of `answer` on a node, or to `undefined` if it has no gateway. */
  ask(node: string, query: Query): Promise<unknown>;
  /** Ends the caller's sessions whose tickets are now outdated. */
  refreshed(callerId: string): void;
}

export class Refreshes {
  readonly issuers: Issuers;
  private readonly keepMs: number;
  /** The cutoffs by caller ID and worker name, least recently refreshed caller first. */
  private readonly callers = new Map<
    string,
    { readonly cutoffs: Map<string, number>; readonly until: number }
  >();
  private lastStamp = 0;

  constructor(private readonly parts: RefreshesParts) {
    this.keepMs = parts.ticketTtlMs + 2 * MAX_SKEW_MS;
    this.issuers = new Issuers({ keepMs: this.keepMs, nodes: () => parts.nodes() });
  }

  /** Returns the stamp for a new ticket. */
  stampFor(subject: Subject): number {
    const stamp = Math.max(Date.now(), this.cutoffOf(subject) + 1);
    this.lastStamp = Math.max(this.lastStamp, stamp);
    return stamp;
  }

  /** False if a refresh covers the ticket, or one that a restart has lost may have. */
  accepts(ticket: TicketContent): boolean {
    return !this.isOutdated(ticket) && !this.issuers.mayHaveLostRefresh(ticket.origin);
  }

  isOutdated({ permit, stamp }: { readonly permit: Subject; readonly stamp: number }): boolean {
    return stamp <= this.cutoffOf(permit);
  }

  /** @throws NodeUnavailableError if a node didn't confirm it. The others have applied it. */
  async refresh(callerId: string, name = ''): Promise<void> {
    const { parts } = this;
    let failure: NodeUnavailableError | undefined;
    const tell = (node: string, cutoff: number): Promise<number> =>
      parts.ask(node, [callerId, name, cutoff, this.keepMs]).then(
        (stamp) => Number(stamp ?? 0),
        (error: unknown) => {
          const reason = `it didn't confirm the refresh, so it may still accept the caller's tickets: ${messageOf(error)}`;
          failure ??= new NodeUnavailableError(node, reason);
          return 0;
        },
      );
    const tellAll = (cutoff: number): Promise<number[]> =>
      Promise.all(parts.nodes().map((node) => tell(node, cutoff)));
    const now = Date.now();
    const highest = Math.max(...(await tellAll(now)));
    if (highest > now) await tellAll(highest);
    if (failure) throw failure;
  }

  /** Applies a refresh, and returns the highest stamp so far. For a peer's report, returns this node's own. */
  answer(value: unknown): number | Report {
    const query = value as Query;
    const now = performance.now();
    for (const [callerId, { until }] of this.callers) {
      if (until > now) break;
      this.callers.delete(callerId);
    }
    if ('inForce' in query) {
      const own = this.report();
      this.learn(query);
      return own;
    }
    // A node that has stopped since may have issued a stamp just above an earlier cutoff.
    const earlier = Math.max(0, ...(this.callers.get(query[0])?.cutoffs.values() ?? []));
    this.apply(query);
    return Math.max(this.lastStamp, earlier + 1);
  }

  /**
   * Exchanges the refreshes that either node has missed. They're sent in both directions, because a node that was
   * paused doesn't know that its peers had removed it.
   */
  async catchUp(node: string): Promise<void> {
    const reply = await this.parts.ask(node, this.report());
    if (reply) this.learn(reply as Report);
  }

  private report(): Report {
    return { inForce: this.inForce(), issuers: this.issuers.report() };
  }

  private learn({ inForce, issuers }: Report): void {
    for (const refresh of inForce) this.apply(refresh);
    this.issuers.learn(issuers);
  }

  private inForce(): Refresh[] {
    const now = performance.now();
    return [...this.callers].flatMap(([callerId, { cutoffs, until }]) =>
      until > now
        ? Array.from(cutoffs, ([name, cutoff]): Refresh => [callerId, name, cutoff, until - now])
        : [],
    );
  }

  private apply([callerId, name, cutoff, keepMs]: Refresh): void {
    const { cutoffs = new Map<string, number>(), until = 0 } = this.callers.get(callerId) ?? {};
    cutoffs.set(name, Math.max(cutoff, cutoffs.get(name) ?? 0));
    this.callers.delete(callerId);
    this.callers.set(callerId, { cutoffs, until: Math.max(until, performance.now() + keepMs) });
    this.parts.refreshed(callerId);
  }

  private cutoffOf({ callerId, name }: Subject): number {
    const { cutoffs, until = 0 } = this.callers.get(callerId) ?? {};
    if (!cutoffs || until <= performance.now()) return 0;
    return Math.max(cutoffs.get('') ?? 0, cutoffs.get(name) ?? 0);
  }
}
