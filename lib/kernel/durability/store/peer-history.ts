// Remembers how the current and former peers use the store, which tells a successor what a worker's last host has saved. Releases
// before protocol 10 acknowledge a group change without saving it, so the registry's groups can be newer than the store's.
import { keepLatest } from '../../../common/collections/keep-latest.js';
import { isSameList } from '../../../common/collections/same-list.js';
import type { HybridLogicalClock } from '../../../common/runtime/hybrid-logical-clock.js';
import type { NodeId, NodeInfo } from '../../../protocol/node-info.js';
import type { StoredWorker } from '../../../stores/index.js';
import type { Row } from '../../registry/row.js';
import type { RowContent } from '../../../protocol/row-content.js';

const MAX_PEERS = 1_024;

/** The registry row of a worker's last activation. */
export type FormerRow = RowContent & { readonly node?: NodeId; readonly orphaned?: boolean };

export class PeerHistory {
  /** Each peer's stored classes. During a deploy, a peer can have another version of a class. */
  readonly stores = new Map<NodeId, NodeInfo['store']>();
  /** The peers that use the store with a release before protocol 10, each with the clock stamp of its latest link. */
  readonly earlierRelease = new Map<NodeId, number>();
  /** True if a peer has gone down or lost its link without leaving gracefully, since the first link to an earlier release. */
  private hasLostPeer = false;
  /** The fencing token under which each row got its groups, or 0. A restart or an aborted move changes only the row's own token. */
  private readonly sourceFences = new WeakMap<FormerRow, number>();

  constructor(
    private readonly clock: HybridLogicalClock,
    private readonly stall: { readonly count: number },
  ) {}

  nodeLinked({ id, store }: NodeInfo): void {
    keepLatest(this.stores, id, store, MAX_PEERS);
    if (store && !store.resident) keepLatest(this.earlierRelease, id, this.clock.next(), MAX_PEERS);
    else this.earlierRelease.delete(id);
  }

  nodeLost(): void {
    this.hasLostPeer ||= this.earlierRelease.size > 0;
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
    const linkedAt = Math.max(
      this.earlierRelease.get(lastHost) ?? 0,
      this.earlierRelease.get(found.node) ?? 0,
    );
    if (linkedAt === 0) return false;
    const mayBeReplaced = this.hasLostPeer || this.stall.count > 0 || found.fence < linkedAt;
    return !mayBeReplaced || (this.sourceFences.get(row) ?? row.fence) >= found.fence;
  }
}
