// Decides whether this node knows enough to conclude that a name without a row is unregistered (guarantees P1
// and P4). Grants, lookups, failover, and replicas share this rule, so a name is granted only if a lookup
// would report it as missing.
import type { NodeId } from '../../protocol/node-info.js';
import type { Membership } from '../cluster/membership.js';
import type { Members } from '../cluster/members.js';
import type { Orphans } from './orphans.js';
import type { Stall } from '../cluster/stall.js';

export interface RegistryCompletenessParts {
  readonly members: Pick<Members, 'self' | 'peers'>;
  readonly membership: Pick<Membership, 'isSyncing' | 'isExpectingMembers'> & {
    readonly stall: Pick<Stall, 'isStalled'>;
  };
  readonly orphans: Pick<Orphans, 'isSettled' | 'areAllKnown'>;
  /** The quorum size of each worker type that has one. */
  readonly quorums: ReadonlyMap<string, number>;
}

export class RegistryCompleteness {
  constructor(private readonly parts: RegistryCompletenessParts) {}

  /**
   * True if this node has received every row that existed before it connected to its peers.
   *
   * A broken link doesn't make the registry incomplete. Waiting for the link would block every start until
   * the peer was declared down (guarantee P8). Not waiting is safe, because a name's coordinator sees each
   * claim before the worker starts.
   */
  get isComplete(): boolean {
    return this.whyIncomplete() === undefined;
  }

  /**
   * Returns the reason why rows may be missing, or `undefined` if the registry is complete. If `except` is
   * given, rows still being read from that node don't count as missing.
   */
  whyIncomplete(except?: NodeId): string | undefined {
    const { orphans } = this.parts;
    const why = this.whyMissingPeerRows(except);
    return why ?? (orphans.isSettled ? undefined : "the nodes haven't agreed on a dead node's workers yet");
  }

  /**
   * Like `isComplete`, but doesn't wait until all of a dead node's rows are marked as orphans. Call `Orphans.markNow`
   * before you rely on a name's row.
   */
  get hasAllRows(): boolean {
    return this.whyMissingPeerRows() === undefined && this.parts.orphans.areAllKnown;
  }

  private whyMissingPeerRows(except?: NodeId): string | undefined {
    const { members, membership } = this.parts;
    if (members.self.status === 'joining') return 'it is joining';
    if (membership.stall.isStalled) return 'it is catching up after a stall';
    if (membership.isSyncing(except)) return "it is reading another node's registry";
    if (membership.isExpectingMembers) return "it hasn't connected to a member that other nodes know";
    return undefined;
  }

  /**
   * Returns true if a worker that has vanished from a node (`source`) can't have moved elsewhere. A move
   * bypasses the coordinator, so its only trace is the target's row. A move can therefore be ruled out only
   * if every possible target is connected.
   */
  rulesOutMove(source?: NodeId): boolean {
    if (this.whyIncomplete(source) !== undefined) return false;
    for (const { info, linked } of this.parts.members.peers())
      if (!linked && info.id !== source) return false;
    return true;
  }

  /**
   * Returns true if every node that can host a quorum type is connected. Otherwise, an orphaned worker could
   * have moved to a disconnected node and still be running there (guarantee P2).
   */
  areQuorumHostsLinked(type: string): boolean {
    const { members, quorums } = this.parts;
    if (!quorums.has(type)) return true;
    for (const { info, linked } of members.peers())
      if (!linked && info.hosting && info.types.includes(type)) return false;
    return true;
  }
}
