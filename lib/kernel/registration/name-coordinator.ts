// Arbitrates between nodes that want to start the same name (guarantee P1). Each name has one coordinator,
// and every start needs a grant from it. A node accepts a grant only if its ring hasn't changed since it
// asked, because a different coordinator could have granted the name in the meantime.
import type { ClaimFrame } from '../../protocol/frame.js';
import type { NodeId } from '../../protocol/node-info.js';
import { rowContentOf } from '../../protocol/row-content.js';
import type { Member } from '../cluster/member.js';
import { Row, RowStatus } from '../registry/row.js';
import type { InheritedNames } from './inherited-names.js';
import type { RegistrationParts } from './registration-parts.js';
import { type RequestParts, type Reply, respondWith } from './requests.js';

/** A node that is claiming a name, and the registration that it wants to start. */
export interface Claimant {
  readonly node: NodeId;
  readonly registration: string;
  /** True if the worker type has a quorum. `Placements.coordinatorOf` then includes unreachable nodes. */
  readonly isUnderQuorum: boolean;
}

/**
 * How long a claim waits if the name belongs to an orphan that no node can host. A tombstone or a new node
 * may be about to arrive. After the wait, the name counts as taken.
 */
const PROPAGATION_MS = 100;

type NameCoordinatorParts = RequestParts &
  Pick<
    RegistrationParts,
    | 'self'
    | 'clock'
    | 'membership'
    | 'placements'
    | 'index'
    | 'rows'
    | 'peerRows'
    | 'orphans'
    | 'completeness'
    | 'waiters'
    | 'trace'
  >;

export class NameCoordinator {
  /** Names granted to other nodes whose rows don't reflect the grant yet. */
  private readonly grants = new Map<string, Claimant>();
  /** The members that have ever been granted a name. */
  private readonly granted = new WeakSet<Member>();

  constructor(
    private readonly parts: NameCoordinatorParts,
    readonly inherited: InheritedNames,
  ) {}

  /** See `StatusChangeFrame.grantees`. This node's own rows precede its status, unless its log is lagging. */
  grantees(): NodeId[] {
    const { self, membership, logPublisher } = this.parts;
    const peers = [...membership.members.peers()].filter((peer) => this.granted.has(peer));
    logPublisher.log.flush();
    return [...peers.map(({ info }) => info.id), ...(logPublisher.isFullySent ? [] : [self])];
  }

  /**
   * Checks whether a claimant can have a name. Returns `free`, the row that occupies the name, or `wait`,
   * which means that the caller should retry after the name or the membership changes.
   *
   * @param claim the claimant's existing claim row, if any
   */
  availability(name: string, claimant: Claimant, claim?: Row): 'free' | 'wait' | Row {
    const { self, completeness, index, rows, orphans } = this.parts;
    if (!completeness.hasAllRows) return 'wait';
    orphans.markNow(name);
    const row = index.get(name);
    if (row?.isRunningOrPrepared && row !== claim) return row;
    if (row?.isBlocked && row.registration !== claimant.registration) return row;
    if (row?.occupiesName) return 'wait';
    if (row?.orphaned && row.registration !== claimant.registration) return 'wait';
    const own = rows.get(name);
    if (own && own !== claim && (claimant.node === self || own.registration !== claimant.registration))
      return 'wait';
    const granted = this.activeGrant(name);
    if (granted && !isSame(granted, claimant)) return 'wait';
    return this.inherited.isUnsure(name) ? 'wait' : 'free';
  }

  /**
   * Waits for a change after `availability()` returned `wait`. Resolves to true if the caller should retry.
   * If `deadline` passes, resolves to false. If the name belongs to an orphan that no node can host, for
   * example because a deploy renamed its class, resolves to the orphan's row.
   */
  async awaitChange(name: string, registration: string, deadline: number): Promise<boolean | Row> {
    const { runtime, waiters } = this.parts;
    const isStuck = this.orphanWithoutHost(name, registration) !== undefined;
    const until = isStuck ? Math.min(deadline, runtime.now() + PROPAGATION_MS) : deadline;
    if (await waiters.untilChanged(name, until)) return true;
    return this.orphanWithoutHost(name, registration) ?? runtime.now() < deadline;
  }

  private orphanWithoutHost(name: string, registration: string): Row | undefined {
    const { completeness, index, placements } = this.parts;
    const row = index.get(name);
    if (!row?.orphaned || row.registration === registration || !completeness.isComplete) return undefined;
    return placements.eligible(row.type).length === 0 ? row : undefined;
  }

  onClaim(
    from: NodeId,
    { id, name, registration, countsUnreachable: isUnderQuorum, timeoutMs }: ClaimFrame,
  ): void {
    const deadline = this.parts.runtime.now() + timeoutMs;
    const claimant = { node: from, registration, isUnderQuorum };
    respondWith(this.parts, from, id, this.decide(name, claimant, deadline));
  }

  private async decide(name: string, claimant: Claimant, deadline: number): Promise<Reply> {
    const { placements, self } = this.parts;
    while (placements.coordinatorOf(name, claimant.isUnderQuorum) === self) {
      const availability = this.availability(name, claimant, this.claimOf(name, claimant));
      if (availability instanceof Row) return { outcome: 'taken', row: availability };
      if (availability === 'free') {
        const granted = this.grant(name, claimant);
        return granted ? { outcome: 'ok', row: granted } : { outcome: 'elsewhere' };
      }
      const changed = await this.awaitChange(name, claimant.registration, deadline);
      if (changed instanceof Row) return { outcome: 'taken', row: changed };
      if (!changed) return { outcome: 'elsewhere' };
    }
    return { outcome: 'elsewhere' };
  }

  /**
   * Grants a free name to a claimant. Returns a copy of the claim row with a fencing token newer than any
   * that this node has seen. If the claim was withdrawn, returns `undefined`.
   */
  private grant(name: string, claimant: Claimant): Row | undefined {
    const claim = this.claimOf(name, claimant);
    if (!claim) return undefined;
    this.grants.set(name, claimant);
    const member = this.parts.membership.members.get(claimant.node);
    if (member) this.granted.add(member);
    this.parts.trace(() => `Granting "${name}" to ${claimant.node} as its coordinator`);
    return new Row({ ...rowContentOf(claim), fence: this.parts.clock.next() }, claim.node);
  }

  /** Forgets a grant once its claim has become a starting worker or has been withdrawn. */
  rowChanged(name: string): void {
    if (this.grants.size > 0 && this.grants.has(name)) this.activeGrant(name);
  }

  private activeGrant(name: string): Claimant | undefined {
    const granted = this.grants.get(name);
    if (!granted) return undefined;
    const coordinator = this.parts.placements.coordinatorOf(name, granted.isUnderQuorum);
    if (coordinator === this.parts.self && this.claimOf(name, granted)) return granted;
    this.grants.delete(name);
    return undefined;
  }

  private claimOf(
    name: string,
    { node, registration }: Pick<Claimant, 'node' | 'registration'>,
  ): Row | undefined {
    const row = this.parts.peerRows.tableOf(node)?.get(name);
    if (row?.registration !== registration) return undefined;
    return row.status === RowStatus.claiming || row.isPrepared ? row : undefined;
  }
}

function isSame(a: Claimant, b: Claimant): boolean {
  return a.node === b.node && a.registration === b.registration;
}
