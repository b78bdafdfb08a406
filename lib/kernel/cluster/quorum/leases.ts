// Decides how long this node may run workers of a quorum type (guarantee P2). A lease lasts for `leaseMs`,
// counted from when this node sent the latest pings acknowledged by enough peers (the quorum size minus 1).
// The lease is checked before each message, so a process that resumes after a long pause handles no messages.
// Based on Gray and Cheriton, "Leases" (1989), except that a quorum of peers grants the lease.
import type { Runtime } from '../../../common/runtime/runtime.interface.js';
import type { Member } from '../member.js';
import { hasJoined, type Seats } from './seats.js';

/** What `Leases` needs from its node. */
export interface LeasesParts {
  readonly runtime: Runtime;
  readonly self: Member;
  /** Quorum sizes of the worker types that this node hosts. */
  readonly quorums: ReadonlyMap<string, number>;
  readonly leaseMs: number;
  seatsOf(type: string): Seats;
  /** Called when a type's lease is extended. */
  leaseExtended(type: string, until: number): void;
  /** Called with the types whose leases have just expired or been regained. */
  leasesChanged(expired: readonly string[], regained: readonly string[]): void;
  /**
   * Called when a lease has expired and different peers now acknowledge this node's pings. Those peers may
   * not know whether this node was fenced, so it must stop its workers of these types and rejoin before
   * taking a new lease.
   */
  leaseStale(types: readonly string[]): void;
}

interface Lease {
  until: number;
  /** When the lease expired, or `undefined` if it's valid or has never been granted. */
  ranOutAt: number | undefined;
  /** The quorum seats when the lease was last extended. */
  seats: Seats | undefined;
}

/** This node's leases, one for each worker type with a quorum. */
export class Leases {
  private readonly leases = new Map<string, Lease>();

  constructor(private readonly parts: LeasesParts) {
    for (const type of parts.quorums.keys()) this.reset(type);
  }

  /** Returns true if workers of the type may run now. Always true for a type without a quorum. */
  isHeld(type: string): boolean {
    const lease = this.leases.get(type);
    return lease === undefined || this.parts.runtime.now() <= lease.until;
  }

  /** Returns the monotonic time when the lease expires, or `Infinity` for a type without a quorum. */
  until(type: string): number {
    return this.leases.get(type)?.until ?? Infinity;
  }

  /** Lists each lease's remaining time for `inspect()`. */
  list(): Array<{ readonly type: string; readonly leftMs: number }> {
    const now = this.parts.runtime.now();
    return [...this.leases].map(([type, { until }]) => ({ type, leftMs: Math.max(0, until - now) }));
  }

  /**
   * Gives up a type's lease after the type's workers have stopped. Only peers that acknowledged this node's
   * pings earlier may grant the next lease.
   */
  end(type: string): void {
    const lease = this.leases.get(type);
    if (!lease || lease.until === -Infinity) return;
    lease.ranOutAt ??= Math.min(lease.until, this.parts.runtime.now());
    lease.until = -Infinity;
  }

  /**
   * Clears a lease's history so that any voters may grant the next lease. Only safe if this incarnation has
   * run no workers of the type.
   */
  reset(type: string): void {
    if (this.parts.quorums.has(type))
      this.leases.set(type, { until: -Infinity, ranOutAt: undefined, seats: undefined });
  }

  /**
   * Recalculates all leases. Call this periodically, and after each ping acknowledgment or membership change.
   */
  renew(): void {
    const now = this.parts.runtime.now();
    const expired: string[] = [];
    const regained: string[] = [];
    const stale: string[] = [];
    for (const [type, lease] of this.leases) {
      const previousUntil = lease.until;
      if (previousUntil < now && previousUntil !== -Infinity && lease.ranOutAt === undefined) {
        lease.ranOutAt = previousUntil;
        expired.push(type);
      }
      const { ranOutAt } = lease;
      const until = this.grantedUntil(type, lease);
      if (until > previousUntil && until >= now) {
        lease.until = until;
        lease.ranOutAt = undefined;
        lease.seats = this.parts.seatsOf(type);
        this.parts.leaseExtended(type, until);
        if (previousUntil < now) regained.push(type);
      } else if (ranOutAt !== undefined && this.grantedUntil(type) >= now) {
        stale.push(type);
      }
    }
    if (expired.length + regained.length > 0) this.parts.leasesChanged(expired, regained);
    if (stale.length > 0) this.parts.leaseStale(stale);
  }

  /**
   * Returns the expiration time of the lease granted by the current ping acknowledgments.
   *
   * @param former the previous lease. If it has expired, only its voters count, because other peers may not
   * know that a quorum has since fenced this node.
   */
  private grantedUntil(type: string, former?: Lease): number {
    const { self, leaseMs, seatsOf } = this.parts;
    const seats = seatsOf(type);
    if (!hasJoined(self) || seats.isBlocked || !seats.members.includes(self)) return -Infinity;
    const needed = seats.quorumSize - 1;
    if (needed === 0) return Infinity;
    const acks = seats.members
      .filter((member) => member !== self && this.isGrantor(member, former))
      .map(({ lastAckedPingAt }) => lastAckedPingAt)
      .sort((a, b) => b - a);
    return (acks[needed - 1] ?? -Infinity) + leaseMs;
  }

  /**
   * Returns true if the member's ping acknowledgments count toward a lease. The member's existing registry
   * rows must have arrived first, because it may have taken over this node's workers.
   */
  private isGrantor(member: Member, former: Lease | undefined): boolean {
    if (!hasJoined(member) || !member.acceptedUs || member.firstAckAt === undefined) return false;
    if (former?.ranOutAt === undefined) return true;
    const hadSeat = former.seats?.members.some(({ info }) => info.id === member.info.id) ?? false;
    return hadSeat && member.firstAckAt <= former.ranOutAt;
  }
}
