// Keeps a full cluster restart from undoing `gateway.refresh()`, although only memory holds refreshes.
//
// An issuer is one run of an application. Nodes pass on the IDs of issuers together with their refreshes, so a node
// that knows a ticket's issuer also has its refreshes, and no clock is involved. An unknown issuer has either taken its
// refreshes with it, or hasn't connected yet, so its tickets must be newer than this gateway.
import { randomBytes } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { LEGACY_ISSUER, MAX_SKEW_MS, type TicketOrigin } from './tickets.js';

const SWEEP_MS = 1_000;

/** What a node tells a peer about itself and the issuers that it knows. */
export interface IssuerReport {
  readonly node: string;
  readonly issuer: string;
  readonly wallClock: number;
  readonly known: ReadonlyArray<readonly [issuer: string, keepMs: number]>;
}

export interface IssuersParts {
  /** The time until all of an issuer's tickets have expired. */
  readonly keepMs: number;
  /** Returns the IDs of all nodes. */
  nodes(): string[];
}

export class Issuers {
  private readonly id = randomBytes(9).toString('base64url');
  /** The known issuers, mapped to the monotonic time at which they can be forgotten. */
  private readonly known = new Map<string, number>();
  /** The issuer on each connected node. */
  private readonly peers = new Map<string, string>();
  /** The wall clocks of known issuers that have been peers, as offsets from the monotonic clock. */
  private readonly clocks = new Map<string, number>();
  /** How far the slowest of those clocks is behind this node's. */
  private lagMs = 0;
  private sweptAt = -Infinity;
  private started = { node: '', wallClock: Infinity, at: Infinity };

  constructor(private readonly parts: IssuersParts) {}

  /** Call this when the node starts to receive refreshes. */
  start(node: string): void {
    this.started = { node, wallClock: Date.now(), at: performance.now() };
  }

  /** Returns the origin of a new ticket. */
  origin(): TicketOrigin {
    if (performance.now() - this.sweptAt > SWEEP_MS) this.sweep();
    return [this.id, Date.now() - this.lagMs];
  }

  /** True if a refresh that covered a ticket may have been lost before this gateway started. */
  mayHaveLostRefresh([issuer, issuedAt]: TicketOrigin): boolean {
    if (issuer === this.id || this.known.has(issuer)) return false;
    // These two differ if the clock has been set since the start. The later one is safe, but mustn't refuse tickets for long.
    const { wallClock, at } = this.started;
    const byCurrentClock = Date.now() - (performance.now() - at);
    return issuedAt <= Math.max(byCurrentClock, Math.min(wallClock, byCurrentClock + MAX_SKEW_MS));
  }

  report(): IssuerReport {
    this.sweep();
    const known = Array.from(this.known, ([issuer, until]) => [issuer, until - this.sweptAt] as const);
    return { node: this.started.node, issuer: this.id, wallClock: Date.now(), known };
  }

  /** Call this only together with applying that peer's refreshes. */
  learn({ node, issuer, wallClock, known }: IssuerReport): void {
    if (issuer === this.id) return;
    for (const [other, keepMs] of known) this.keep(other, keepMs);
    this.clocks.set(issuer, wallClock - performance.now());
    this.addPeer(node, issuer);
  }

  /** Accepts the tickets of a release without `refresh()`. No refresh succeeds while such a node is connected. */
  addLegacyPeer(node: string): void {
    this.addPeer(node, LEGACY_ISSUER);
  }

  private addPeer(node: string, issuer: string): void {
    this.peers.set(node, issuer);
    this.sweep();
  }

  private keep(issuer: string, keepMs: number): void {
    this.known.set(issuer, Math.max(this.known.get(issuer) ?? 0, performance.now() + keepMs));
  }

  /** Forgets the issuers whose tickets have all expired, and updates `lagMs`. */
  private sweep(): void {
    const now = (this.sweptAt = performance.now());
    const nodes = new Set(this.peers.size > 0 ? this.parts.nodes() : []);
    for (const [node, issuer] of this.peers) {
      this.keep(issuer, this.parts.keepMs);
      if (!nodes.has(node)) this.peers.delete(node);
    }
    for (const [issuer, until] of this.known) if (until <= now) this.known.delete(issuer);
    this.lagMs = 0;
    for (const [issuer, offsetMs] of this.clocks) {
      const lagMs = Math.round(Date.now() - now - offsetMs);
      if (!this.known.has(issuer)) this.clocks.delete(issuer);
      else if (lagMs <= MAX_SKEW_MS) this.lagMs = Math.max(this.lagMs, lagMs);
    }
  }
}
