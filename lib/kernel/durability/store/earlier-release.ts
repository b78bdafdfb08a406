// Tracks the peers that use the store with a release before protocol 10. They acknowledge a group change without saving it, so
// during an upgrade, the registry's groups can be newer than the store's.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import { isSameList } from '../../../common/collections/same-list.js';
import type { HybridLogicalClock } from '../../../common/runtime/hybrid-logical-clock.js';
import type { NodeId, NodeInfo } from '../../../protocol/node-info.js';
import type { StoredWorker } from '../../../stores/index.js';
import type { Row } from '../../registry/row.js';
import { type FormerRow, MAX_PEERS } from './missing-rows.js';

export class EarlierRelease {
  /** The current and former peers that run it, each with the clock stamp of its latest link. */
  readonly nodes = new Map<NodeId, number>();
  /** True if a peer has gone down or lost its link without leaving gracefully, since the first link to one of `nodes`. */
  private hasLostPeer = false;
  /** The fencing token under which each row got its groups, or 0. A restart or an aborted move changes only the row's own token. */
  private readonly sourceFences = new WeakMap<FormerRow, number>();

  constructor(
    private readonly clock: HybridLogicalClock,
    private readonly stall: { readonly count: number },
  ) {}

  nodeLinked({ id, store }: NodeInfo): void {
    if (store && !store.resident) keepLatest(this.nodes, id, this.clock.next(), MAX_PEERS);
    else this.nodes.delete(id);
  }

  nodeLost(): void {
    this.hasLostPeer ||= this.nodes.size > 0;
  }

  /** `previous` can be a rival's row, with other groups. */
  workerStarting(row: Row, previous: FormerRow | undefined): void {
    const isSource = previous && isSameList(previous.groups, row.groups);
    this.sourceFences.set(row, isSource ? (this.sourceFences.get(previous) ?? previous.fence) : 0);
  }

  activationEnded(row: Row, claim: number): void {
    this.sourceFences.set(row, claim);
  }

  /**
   * True if a row can have group changes that the store lacks. A later claim outdates the row, unless this node has been linked
   * without a failure or a pause. Then that claim comes from the target of a move that didn't finish.
   */
  mayBeUnsaved(row: Row, found: StoredWorker, lastHost = ''): boolean {
    const linkedAt = Math.max(this.nodes.get(lastHost) ?? 0, this.nodes.get(found.node) ?? 0);
    if (linkedAt === 0) return false;
    const mayBeReplaced = this.hasLostPeer || this.stall.count > 0 || found.fence < linkedAt;
    return !mayBeReplaced || (this.sourceFences.get(row) ?? row.fence) >= found.fence;
  }
}
